package gcsstore

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/strandline/strandline/objstore"
)

// isFilled reports whether the marker already holds the upload's content.
func (j *completion) isFilled(marker object) bool { return marker.Metadata[metaUpload] == j.upload.id }

// fillMarker replaces the empty marker with the joined sources. Its condition keeps a delayed
// request from bringing back a marker that was moved or deleted.
func (j *completion) fillMarker(ctx context.Context, marker object, sources []string, description newObject) (*object, error) {
	key := j.upload.markerKey()
	unchanged := objstore.PutOptions{IfMatch: marker.info(key).ETag}
	if err := j.driver.rewrites.admit(ctx, call{op: j.call.op, key: key}, unchanged); err != nil {
		return nil, err
	}
	filled, err := j.compose(ctx, key, j.request(sources, description), unchanged)
	if errors.Is(err, objstore.ErrPrecondition) {
		return nil, j.call.fail(objstore.ErrUnavailable, errors.New("another request changed the upload: try again"))
	}
	return filled, j.driver.rewrites.delayRetry(err)
}

// moveMarker renames the filled marker to the upload's key.
func (j *completion) moveMarker(ctx context.Context, marker object, opts objstore.PutOptions) (*object, error) {
	d, c, from := j.driver, j.call, j.upload.markerKey()
	r := request{path: d.objectPath(from) + "/moveTo/o/" + escape(d.space.Full(j.upload.key)), body: http.NoBody}
	r.query, c.unmet = writeQuery(opts)
	r.query.Set("ifSourceGenerationMatch", strconv.FormatInt(marker.Generation, 10))
	published, err := d.sendForObject(ctx, c, j.upload.key, r)
	return published, d.explainMissing(ctx, c, from, d.rewrites.delayRetry(err))
}

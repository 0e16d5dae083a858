package gcsstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// Get opens a range.
func (d *Driver) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	c := call{op: objstore.OpGet, key: key}
	span, err := s3wire.RangeHeader(r)
	if err := cmp.Or(d.space.Check(c.op, key), err); err != nil {
		return nil, objstore.Info{}, err
	}
	header := http.Header{}
	if span != "" {
		header.Set("Range", span)
	}
	if ifMatch != "" {
		header.Set("X-Goog-If-Generation-Match", generationOf(ifMatch))
		c.unmet = objstore.ErrPrecondition
	}
	resp, err := d.send(ctx, c, request{path: "/" + d.space.Bucket + "/" + escape(d.space.Full(key)), header: header})
	if r.Offset < 0 && errors.Is(err, objstore.ErrRange) {
		return d.emptySuffix(ctx, key, ifMatch)
	}
	if err != nil {
		return nil, objstore.Info{}, d.explainMissing(ctx, c, key, err)
	}
	info, length, err := c.downloadInfo(resp, r, ifMatch)
	if err != nil {
		return nil, objstore.Info{}, errors.Join(err, resp.Body.Close())
	}
	return s3wire.NewBody(ctx, key, resp.Body, length), info, nil
}

// downloadInfo verifies that a response holds the requested range and generation.
func (c call) downloadInfo(resp *http.Response, r objstore.Range, ifMatch string) (_ objstore.Info, length int64, _ error) {
	generation := resp.Header.Get("X-Goog-Generation")
	if !isGeneration(generation) {
		return objstore.Info{}, 0, c.malformed(errors.New("it has no generation"))
	}
	if ifMatch != "" && ifMatch != generation {
		return objstore.Info{}, 0, c.fail(objstore.ErrPrecondition, fmt.Errorf("the object has generation %s", generation))
	}
	extent, err := s3wire.ReadExtent(resp.Header, resp.StatusCode, r)
	if err != nil {
		return objstore.Info{}, 0, c.malformed(err)
	}
	meta := map[string]string{}
	for header, values := range resp.Header {
		if name, ok := strings.CutPrefix(header, "X-Goog-Meta-"); ok {
			meta[strings.ToLower(name)] = values[0]
		}
	}
	delete(meta, metaUpload)
	modified, _ := http.ParseTime(resp.Header.Get("Last-Modified")) // nothing depends on a download's time
	return objstore.Info{Key: c.key, Size: extent.Total, ETag: generation, Modified: modified.UTC(), Meta: meta}, extent.Length, nil
}

// emptySuffix handles a refused suffix, which only an empty object can cause.
func (d *Driver) emptySuffix(ctx context.Context, key, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	info, err := d.Head(ctx, key)
	if err != nil {
		return nil, objstore.Info{}, err
	}
	return s3wire.EmptyBody(info, ifMatch)
}

// Head returns an object's size, generation and metadata.
func (d *Driver) Head(ctx context.Context, key string) (objstore.Info, error) {
	if err := d.space.Check(objstore.OpHead, key); err != nil {
		return objstore.Info{}, err
	}
	o, err := d.stat(ctx, call{op: objstore.OpHead, key: key}, key)
	if err != nil {
		return objstore.Info{}, err
	}
	info := o.info(key)
	info.Meta = userMeta(o.Metadata)
	return info, nil
}

func (d *Driver) stat(ctx context.Context, c call, key string) (*object, error) {
	o, err := d.sendForObject(ctx, c, key, request{path: d.objectPath(key), query: url.Values{"fields": {objectFields}}})
	return o, d.explainMissing(ctx, c, key, err)
}

// explainMissing resolves an unexplained 404, and returns any other error unchanged. The evidence
// of absence is a valid listing in which the key would have come first.
func (d *Driver) explainMissing(ctx context.Context, c call, key string, cause error) error {
	if unexplained404(cause) == nil {
		return cause
	}
	page, err := d.listPage(ctx, c, d.listQuery(key, 1))
	if err != nil {
		return err
	}
	isEmpty := len(page.Items) == 0 && page.NextPageToken == ""
	startsLater := len(page.Items) > 0 && page.Items[0].Name > d.space.Full(key)
	if isEmpty || startsLater {
		return c.fail(objstore.ErrNotFound, nil)
	}
	return cause
}

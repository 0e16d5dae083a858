package gcsstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

const (
	// maxSources is Google's limit for one compose request.
	maxSources = 32
	// groupConcurrency joins the 10,000 parts of the largest upload in about 40 rounds.
	groupConcurrency = 8
)

// Complete publishes the parts with one conditional request, and deletes the temporary objects.
// Repeating it succeeds as long as the published object exists.
func (d *Driver) Complete(ctx context.Context, key, id string, parts []objstore.Part, opts objstore.PutOptions) (objstore.Info, error) {
	c, u := call{op: objstore.OpComplete, key: key}, upload{key, id}
	if err := cmp.Or(d.space.Check(c.op, key), s3wire.CheckComplete(key, id, parts), s3wire.CheckConditions(c.op, key, opts)); err != nil {
		return objstore.Info{}, err
	}
	if err := d.rewrites.admit(ctx, c, opts); err != nil {
		return objstore.Info{}, err
	}
	stored, err := d.listAll(ctx, call{op: objstore.OpListUploads, key: key}, u.prefix())
	if err != nil {
		return objstore.Info{}, err
	}
	job := completion{driver: d, call: c, upload: u, stored: stored}
	published, err := job.publish(ctx, parts, opts)
	if err != nil {
		published = job.findPublished(ctx)
	}
	if published == nil {
		return objstore.Info{}, err
	}
	info := published.info(key)
	d.rewrites.record(info)
	// A crash here can leave temporary objects. Another Complete or an Abort deletes them.
	d.cleanUp(ctx, append(slices.Sorted(maps.Keys(stored)), job.groups...))
	return info, nil
}

// completion is one attempt to publish an upload.
type completion struct {
	driver *Driver
	call   call
	upload upload
	stored map[string]object // the temporary objects at its start
	groups []string          // the keys of those that it added
}

func (j *completion) publish(ctx context.Context, parts []objstore.Part, opts objstore.PutOptions) (_ *object, err error) {
	marker, isOpen := j.stored[j.upload.markerKey()]
	if !isOpen {
		return nil, j.call.fail(objstore.ErrNotFound, errNoUpload)
	}
	if j.isFilled(marker) {
		return j.moveMarker(ctx, marker, opts)
	}
	sources := make([]string, len(parts))
	for i, p := range parts {
		sources[i] = j.upload.partKey(p)
		if _, ok := j.stored[sources[i]]; !ok {
			return nil, j.call.fail(objstore.ErrInvalid, fmt.Errorf("the upload has no part %d with this ETag", p.Number))
		}
	}
	for len(sources) >= maxSources {
		if sources, err = j.group(ctx, sources); err != nil {
			return nil, err
		}
	}
	description := describe(marker.Metadata)
	description.Metadata[metaUpload] = j.upload.id
	if opts.AtMostOnce {
		filled, err := j.fillMarker(ctx, marker, sources, description)
		if err != nil {
			return nil, err
		}
		// After a crash here, the next Complete moves the marker.
		return j.moveMarker(ctx, *filled, opts)
	}
	// The empty marker is a source, so the request fails after an Abort, even one that missed the groups.
	return j.composeObject(ctx, j.request(append(sources, j.upload.markerKey()), description), opts)
}

// group joins every 32 sources into a temporary object, and returns the new keys in order.
func (j *completion) group(ctx context.Context, sources []string) ([]string, error) {
	running, ctx := errgroup.WithContext(ctx)
	running.SetLimit(groupConcurrency)
	var keys []string
	for members := range slices.Chunk(sources, maxSources) {
		key := j.upload.newGroupKey()
		keys = append(keys, key)
		running.Go(func() error {
			_, err := j.compose(ctx, key, j.request(members, describe(nil)), objstore.PutOptions{})
			return err
		})
	}
	j.groups = append(j.groups, keys...)
	return keys, running.Wait()
}

type composeRequest struct {
	Sources       []composeSource `json:"sourceObjects"`
	Destination   newObject       `json:"destination"`
	DeleteSources bool            `json:"deleteSourceObjects,omitempty"`
}

type composeSource struct {
	Name string `json:"name"`
}

func (j *completion) request(sources []string, description newObject) composeRequest {
	document := composeRequest{Destination: description}
	for _, source := range sources {
		document.Sources = append(document.Sources, composeSource{j.driver.space.Full(source)})
	}
	return document
}

// composeObject publishes the object, and deletes the sources in the same request. Google then
// neither keeps them as soft-deleted or noncurrent objects, nor charges for early deletion.
func (j *completion) composeObject(ctx context.Context, document composeRequest, opts objstore.PutOptions) (*object, error) {
	document.DeleteSources = true
	o, err := j.compose(ctx, j.upload.key, document, opts)
	if !errors.Is(err, objstore.ErrDenied) && !errors.Is(err, objstore.ErrInvalid) {
		return o, err
	}
	document.DeleteSources = false // a retention policy or a missing permission may forbid only the deletes
	return j.compose(ctx, j.upload.key, document, opts)
}

func (j *completion) compose(ctx context.Context, key string, document composeRequest, opts objstore.PutOptions) (*object, error) {
	d, c := j.driver, j.call
	body, err := json.Marshal(document)
	if err != nil {
		return nil, c.fail(objstore.ErrInvalid, err)
	}
	r := request{
		path: d.objectPath(key) + "/compose", header: http.Header{"Content-Type": {"application/json"}},
		body: bytes.NewReader(body), size: int64(len(body)),
	}
	r.query, c.unmet = writeQuery(opts)
	o, err := d.sendForObject(ctx, c, key, r)
	return o, d.explainMissing(ctx, c, j.upload.markerKey(), err)
}

// findPublished returns the object if this upload is known to have published it: a response was lost,
// or another process crashed. Callers could find that out too, but would leave the parts behind.
func (j *completion) findPublished(ctx context.Context) *object {
	var found *object
	err := retryCleanup(ctx, func(ctx context.Context) (err error) {
		found, err = j.driver.stat(ctx, call{op: objstore.OpHead, key: j.upload.key}, j.upload.key)
		return err
	})
	if err != nil || found.Metadata[metaUpload] != j.upload.id {
		return nil
	}
	return found
}

package overlay

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/objstore"
)

func (d *Driver) local(key string) (o *object, overridden bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	o, overridden = d.objects[key]
	return o, overridden
}

// find returns nil if the key is absent.
func (d *Driver) find(ctx context.Context, key string) (*object, error) {
	if o, overridden := d.local(key); overridden {
		return o, nil
	}
	info, err := d.source.Head(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	if err != nil || d.opt.Hidden(ctx, info) {
		return nil, err
	}
	return &object{info: info, content: content{{key: key, etag: info.ETag, length: info.Size}}, inSource: true}, nil
}

func (o *object) describe() objstore.Info {
	info := o.info
	info.Meta = maps.Clone(info.Meta)
	return info
}

// read selects a range of an object, which may be nil.
func (o *object) read(r objstore.Range, ifMatch string) (_ content, kind error) {
	if o == nil {
		return nil, objstore.ErrNotFound
	}
	if ifMatch != "" && ifMatch != o.info.ETag {
		return nil, objstore.ErrPrecondition
	}
	offset, length, err := r.Resolve(o.info.Size)
	return o.content.slice(offset, length), err
}

// Head implements objstore.Driver.
func (d *Driver) Head(ctx context.Context, key string) (objstore.Info, error) {
	o, err := d.find(ctx, key)
	if err != nil {
		return objstore.Info{}, err
	}
	if o == nil {
		return objstore.Info{}, failure(objstore.OpHead, key, objstore.ErrNotFound)
	}
	return o.describe(), nil
}

// Get implements objstore.Driver.
func (d *Driver) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	o, overridden := d.local(key)
	if !overridden {
		body, info, err := d.source.Get(ctx, key, r, ifMatch)
		if err == nil && d.opt.Hidden(ctx, info) {
			return nil, objstore.Info{}, errors.Join(failure(objstore.OpGet, key, objstore.ErrNotFound), body.Close())
		}
		return body, info, err
	}
	selected, kind := o.read(r, ifMatch)
	if kind != nil {
		return nil, objstore.Info{}, failure(objstore.OpGet, key, kind)
	}
	open := func(e extent) (io.ReadCloser, error) { return d.openExtent(ctx, e) }
	return &contentReader{open: open, rest: selected}, o.describe(), nil
}

// A listing has the source's pages first, and then the added keys. Its tokens start with the phase.
const (
	sourcePhase = "source:"
	addedPhase  = "added:"
)

// List implements objstore.Driver.
func (d *Driver) List(ctx context.Context, prefix, _, token string, limit int) (objstore.Page, error) {
	if after, ok := strings.CutPrefix(token, addedPhase); ok {
		return d.listAdded(prefix, after, limit), nil
	}
	listed, err := d.source.List(ctx, prefix, "", strings.TrimPrefix(token, sourcePhase), limit)
	if err != nil {
		return objstore.Page{}, err
	}
	page := objstore.Page{Next: addedPhase}
	if listed.Next != "" {
		page.Next = sourcePhase + listed.Next
	}
	for _, info := range listed.Objects {
		o, overridden := d.local(info.Key)
		switch {
		case o != nil && o.inSource:
			page.Objects = append(page.Objects, o.describe())
		case !overridden && !d.opt.Hidden(ctx, info):
			page.Objects = append(page.Objects, info)
		}
	}
	return page, nil
}

func (d *Driver) listAdded(prefix, after string, limit int) (page objstore.Page) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for key, o := range d.objects {
		added := o != nil && !o.inSource
		if added && key > after && strings.HasPrefix(key, prefix) {
			page.Objects = append(page.Objects, o.describe())
		}
	}
	slices.SortFunc(page.Objects, byKey)
	if limit > 0 && len(page.Objects) > limit {
		page.Objects = page.Objects[:limit]
		page.Next = addedPhase + page.Objects[limit-1].Key
	}
	return page
}

func byKey(a, b objstore.Info) int { return strings.Compare(a.Key, b.Key) }

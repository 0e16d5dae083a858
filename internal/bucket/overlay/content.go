package overlay

import (
	"context"
	"errors"
	"io"

	"github.com/strandline/strandline/objstore"
)

// extent is a range of an object in the source or, without a key, of the spool.
type extent struct {
	key, etag      string
	offset, length int64
}

// content is the bytes of an object or a part. It is never modified.
type content []extent

func (c content) size() (size int64) {
	for _, e := range c {
		size += e.length
	}
	return size
}

func (c content) slice(offset, length int64) (part content) {
	for _, e := range c {
		skipped := min(offset, e.length)
		offset -= skipped
		e.offset += skipped
		e.length = min(e.length-skipped, length)
		length -= e.length
		if e.length > 0 {
			part = append(part, e)
		}
	}
	return part
}

func (d *Driver) openExtent(ctx context.Context, e extent) (io.ReadCloser, error) {
	if e.key == "" {
		return io.NopCloser(io.NewSectionReader(d.spool.file, e.offset, e.length)), nil
	}
	body, _, err := d.source.Get(ctx, e.key, objstore.Range{Offset: e.offset, Length: e.length}, e.etag)
	return body, err
}

// contentReader opens one extent at a time.
type contentReader struct {
	open    func(extent) (io.ReadCloser, error)
	rest    content
	current io.ReadCloser
}

func (r *contentReader) Read(p []byte) (int, error) {
	if r.current == nil {
		if len(r.rest) == 0 {
			return 0, io.EOF
		}
		body, err := r.open(r.rest[0])
		if err != nil {
			return 0, err
		}
		r.current, r.rest = body, r.rest[1:]
	}
	n, err := r.current.Read(p)
	if errors.Is(err, io.EOF) && !errors.Is(err, objstore.ErrShort) {
		err = r.Close()
	}
	return n, err
}

func (r *contentReader) Close() error {
	body := r.current
	if body == nil {
		return nil
	}
	r.current = nil
	return body.Close()
}

package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"

	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
)

// footerBytes is enough for the footer of most stream objects. A larger one takes a second request.
const footerBytes = 4 << 10

// copyParts has what the check of a snapshot reads of each copy: a footer, or a whole record.
// It is safe for concurrent use.
type copyParts struct {
	mu    sync.Mutex
	bytes map[copyID][]byte
}

func (p *copyParts) get(o snapshot.Object) []byte {
	id := copyIDOf(DataKey(o))
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes[id]
}

func (p *copyParts) set(o snapshot.Object, part []byte) {
	id := copyIDOf(DataKey(o))
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bytes == nil {
		p.bytes = map[copyID][]byte{}
	}
	p.bytes[id] = bytes.Clone(part)
}

func (p *copyParts) keepOnly(objects []snapshot.Object) {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := make(map[copyID][]byte, len(p.bytes))
	for _, o := range objects {
		if id := copyIDOf(DataKey(o)); p.bytes[id] != nil {
			kept[id] = p.bytes[id]
		}
	}
	p.bytes = kept
}

// cachedCopies is the snapshot.Contents of a backup, with its records and footers in memory.
type cachedCopies struct {
	snapshot.Contents
	parts *copyParts
}

// Get caches no damage, so a read that confirms damage reaches the destination.
func (c *cachedCopies) Get(ctx context.Context, o *snapshot.Object, r objstore.Range) (io.ReadCloser, objstore.Info, error) {
	if hasFooter(*o) || r != objstore.Whole || o.Size > snapshot.MaxRecordBytes {
		return c.Contents.Get(ctx, o, r)
	}
	body := c.parts.get(*o)
	if body == nil {
		stored, _, err := c.Contents.Get(ctx, o, r)
		if err != nil {
			return nil, objstore.Info{}, err
		}
		body, err = io.ReadAll(io.LimitReader(stored, o.Size))
		if err := errors.Join(err, stored.Close()); err != nil {
			return nil, objstore.Info{}, err
		}
		if snapshot.CheckRecord(*o, body) == nil {
			c.parts.set(*o, body)
		}
	}
	return io.NopCloser(bytes.NewReader(body)), objstore.Info{Key: o.Key, Size: o.Size, ETag: o.ETag}, nil
}

// footerReader returns the rebuild.Options.FetchTail for a view of s.
func (c *cachedCopies) footerReader(s *snapshot.Snapshot, view *snapshot.View) func(context.Context, *objstore.Store, objread.Object) (objread.Tail, error) {
	return func(ctx context.Context, store *objstore.Store, wanted objread.Object) (objread.Tail, error) {
		o, _ := s.Find(view.BucketOf(store), wanted.Key)
		if footer := c.parts.get(o); footer != nil {
			wanted.TailBytes = int64(len(footer))
			return objread.Footer(ctx, receivedEnd{footer, o.Size}, wanted)
		}
		wanted.TailBytes = footerBytes
		tail, err := objread.Footer(ctx, store, wanted)
		if err != nil {
			return tail, err
		}
		// The copy's chunks were verified when it was made.
		last := &tail.Footer.Chunks[len(tail.Footer.Chunks)-1]
		length := min(o.Size-last.Offset-last.Stored, int64(len(tail.Bytes)))
		tail.Bytes = tail.Bytes[int64(len(tail.Bytes))-length:]
		c.parts.set(o, tail.Bytes)
		return tail, nil
	}
}

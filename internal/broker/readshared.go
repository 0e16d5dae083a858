package broker

import (
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

// Many cursors of one stream tend to need the same few rows at about the same time. Those of a
// small ref are downloaded once.
const maxSharedRef = 256 << 10

// sharedRefs caches the rows of small refs. An entry is used only after a fresh plan has named it,
// so it never returns a deleted row.
type sharedRefs struct {
	maxBytes int64

	mu    sync.Mutex
	byKey map[sharedKey]*sharedRef
	bytes int64
	since time.Time // when the cache was last emptied
}

type sharedKey struct {
	object, stream string
	from, to       segment.Pos
}

type sharedRef struct {
	ready chan struct{}
	rows  []coldload.Row // nil if the download failed
}

// readShared delivers a small ref from the cache, and then the published rows after it.
func (r *streamRead) readShared(ctx context.Context, ref *catalog.Ref, start segment.Pos) error {
	key := sharedKey{ref.Key, r.stream, start, ref.LastPos()}
	entry, fill := r.sharedRefs.entry(key, ref.Raw+min(int64(ref.Rows), ref.Raw)*pageRowOverhead+pageOverhead)
	if fill {
		entry.rows = r.download(ctx, key)
		close(entry.ready)
	}
	select {
	case <-entry.ready:
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	erased, err := r.erasures.OfRef(ctx, ref) // the entry may be older than an erasure
	if err != nil {
		return err
	}
	if err := r.deliver(func(yield func(coldload.Row, error) bool) {
		for _, row := range entry.rows {
			if !erased.Has(row.Seq) && !yield(row, nil) {
				return
			}
		}
	}); err != nil || r.done() {
		return err
	}
	r.shared = false
	return r.readPublished(ctx)
}

func (r *streamRead) download(ctx context.Context, key sharedKey) (rows []coldload.Row) {
	for row, err := range r.reader.RowsWithin(ctx, r.stream, key.from, coldload.Bounds{To: key.to}) {
		if err != nil {
			return nil // each pull then reads for itself, and reports the error
		}
		rows = append(rows, coldload.Row{Epoch: row.Epoch, Row: row.Clone()})
	}
	return rows
}

// entry returns a ref's entry, and whether the caller must fill it.
func (c *sharedRefs) entry(key sharedKey, bytes int64) (_ *sharedRef, fill bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.byKey[key]; e != nil {
		return e, false
	}
	c.bytes += bytes
	if c.bytes > c.maxBytes || time.Since(c.since) > pageAge {
		c.byKey, c.bytes, c.since = map[sharedKey]*sharedRef{}, bytes, time.Now()
	}
	c.byKey[key] = &sharedRef{ready: make(chan struct{})}
	return c.byKey[key], true
}

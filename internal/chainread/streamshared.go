package chainread

import (
	"context"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

// Many cursors of one stream tend to need the same few rows at about the same time. Those of a
// small ref are downloaded once. The same limit applies to a read of the disk that is repeated.
const maxSharedRef = 256 << 10

const (
	// entryOverhead is what an entry takes besides its rows.
	entryOverhead = 512
	// cacheAge is how long a deleted row or name can stay in a cache of this package.
	cacheAge = time.Minute
)

// sharedRowBytes is what a cached row takes besides its bytes.
const sharedRowBytes = int64(unsafe.Sizeof(coldload.Row{}))

// sharedRefs caches the rows of small refs. An entry is used only after a fresh plan has named it,
// so it never returns a deleted row.
type sharedRefs struct {
	maxBytes int64

	mu    sync.Mutex
	byKey map[sharedKey]*sharedRef
	bytes int64
	timed bool // expire is scheduled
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
func (s *streamSource) readShared(ctx context.Context, ref *catalog.Ref, start segment.Pos) error {
	key := sharedKey{ref.Key, s.name, start, ref.LastPos()}
	entry, fill := s.view.sharedRefs.entry(key, sharedBytes(ref)+entryOverhead)
	if fill {
		entry.rows = s.download(ctx, key)
		close(entry.ready)
	}
	if err := s.deliverShared(ctx, entry, ref); err != nil {
		return err
	}
	s.sharedRead = true
	return s.readPublished(ctx)
}

func sharedBytes(ref *catalog.Ref) int64 {
	return ref.Raw + min(int64(ref.Rows), ref.Raw)*sharedRowBytes
}

// readRepeated delivers the rows of a plan's refs from the cache if they are few, and fills it from
// the disk. Among many streams, each append would otherwise cost the read a system call. Whatever
// it does not deliver is left to the read of the disk that follows.
func (s *streamSource) readRepeated(ctx context.Context, refs []catalog.Ref) error {
	var bytes, rows int64
	for i := range refs {
		bytes, rows = bytes+sharedBytes(&refs[i]), rows+int64(refs[i].Rows)
	}
	key := sharedKey{refs[0].Key, s.name, s.read.next, refs[len(refs)-1].LastPos()}
	inEpoch := key.from.Epoch == s.view.Epoch && key.to.Epoch == s.view.Epoch
	mayEndEarly := s.read.q.To != segment.Pos{} || s.bounds().Limit > 0 && int64(s.bounds().Limit) < rows
	if bytes > maxSharedRef || !inEpoch || mayEndEarly || s.read.q.Watcher != nil {
		return nil
	}
	entry, fill := s.view.sharedRefs.entryIfRoom(key, bytes+entryOverhead)
	if entry == nil {
		return nil
	}
	if fill {
		entry.rows = s.copyFromDisk(ctx, key, rows, bytes-rows*sharedRowBytes)
		close(entry.ready)
	}
	return s.deliverShared(ctx, entry, &refs[0])
}

// copyFromDisk keeps the rows' bytes together. It returns nil after an error, as download does.
func (s *streamSource) copyFromDisk(ctx context.Context, key sharedKey, count, bytes int64) []coldload.Row {
	rows, buf := make([]coldload.Row, 0, count), make([]byte, 0, max(bytes, 0))
	keep := func(b []byte) []byte {
		if len(b) == 0 {
			return slices.Clone(b) // nil stays nil
		}
		buf = append(buf, b...)
		return slices.Clip(buf[len(buf)-len(b):])
	}
	for row, err := range s.log.Disk.ReadBorrowed(ctx, s.name, key.from.Seq, key.to.Seq) {
		if err != nil {
			return nil
		}
		if len(rows) == cap(rows) || len(buf)+len(row.Txn)+len(row.Payload) > cap(buf) {
			return nil // the disk has more than the refs, so the entry would exceed its share
		}
		row.Txn, row.Payload = keep(row.Txn), keep(row.Payload)
		rows = append(rows, coldload.Row{Epoch: s.view.Epoch, Row: row})
	}
	return rows
}

// deliverShared takes a ref of the chain that has the entry's rows.
func (s *streamSource) deliverShared(ctx context.Context, entry *sharedRef, ref *catalog.Ref) error {
	select {
	case <-entry.ready:
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	erased, err := s.view.Erasures.OfRef(ctx, ref) // the entry may be older than an erasure
	if err != nil {
		return err
	}
	_, err = s.deliver(ctx, func(yield func(coldload.Row, error) bool) {
		for _, row := range entry.rows {
			if !erased.Has(row.Seq) && !yield(row, nil) {
				return
			}
		}
	})
	return err
}

func (s *streamSource) download(ctx context.Context, key sharedKey) (rows []coldload.Row) {
	for row, err := range s.view.Bucket.RowsWithin(ctx, s.name, key.from, coldload.Bounds{To: key.to}) {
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
	if c.bytes+bytes > c.maxBytes {
		c.byKey, c.bytes = nil, 0
	}
	return c.add(key, bytes), true
}

// entryIfRoom is entry for rows that are cheap to read again. It returns nil rather than evict others.
func (c *sharedRefs) entryIfRoom(key sharedKey, bytes int64) (_ *sharedRef, fill bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.byKey[key]; e != nil || c.bytes+bytes > c.maxBytes {
		return e, false
	}
	return c.add(key, bytes), true
}

// add requires mu.
func (c *sharedRefs) add(key sharedKey, bytes int64) *sharedRef {
	if c.byKey == nil {
		c.byKey = map[sharedKey]*sharedRef{}
	}
	if !c.timed {
		c.timed = true
		time.AfterFunc(cacheAge, c.expire)
	}
	c.byKey[key] = &sharedRef{ready: make(chan struct{})}
	c.bytes += bytes
	return c.byKey[key]
}

// expire empties the cache, so that no deleted row stays in memory.
func (c *sharedRefs) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byKey, c.bytes, c.timed = nil, 0, false
}

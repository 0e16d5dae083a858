package coldload

import (
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// footerCache keeps recently read footers. It belongs to one Reader and is safe for
// concurrent use.
type footerCache struct {
	mu    sync.Mutex
	limit int // footers that are kept whatever their size
	// More than limit are kept while their weight is within maxWeight: a consumer needs one
	// small footer for each interleaved stream.
	weight, maxWeight int
	held              map[string]heldFooter
}

// weightPerFooter makes the default cache about 20 MB.
const weightPerFooter = 4096

// footerWeight is a footer's size in chunk table entries.
func footerWeight(f *segment.Footer) int {
	n := 32 + len(f.Chunks)
	if f.Slot != nil {
		n += len(f.Slot.Consumers)
		for i := range f.Chunks {
			n += len(f.Chunks[i].Ordinals) / 16
		}
	}
	return n
}

type heldFooter struct {
	footer  *segment.Footer
	expires time.Time
}

func newFooterCache(limit int) *footerCache {
	return &footerCache{limit: limit, held: make(map[string]heldFooter, limit)}
}

func (c *footerCache) get(key string, now time.Time) (*segment.Footer, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h, ok := c.held[key]
	if !ok || !now.Before(h.expires) {
		c.drop(key)
		return nil, false
	}
	return h.footer, true
}

// put makes room by dropping whatever expires first, by key among those that expire at
// once: the same reads keep the same footers.
func (c *footerCache) put(key string, f *segment.Footer, expires time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(key)
	c.weight += footerWeight(f)
	for len(c.held) >= c.limit && c.weight > c.maxWeight {
		oldest, at := "", time.Time{}
		for k, h := range c.held {
			if by := h.expires.Compare(at); oldest == "" || by < 0 || by == 0 && k < oldest {
				oldest, at = k, h.expires
			}
		}
		c.drop(oldest)
	}
	c.held[key] = heldFooter{footer: f, expires: expires}
}

// drop requires mu.
func (c *footerCache) drop(key string) {
	if h, ok := c.held[key]; ok {
		c.weight -= footerWeight(h.footer)
		delete(c.held, key)
	}
}

// footer returns an object's footer from the cache, or reads it starting with the last
// tailBytes. If that read covered the whole object, body is the object.
func (r *Reader) footer(ctx context.Context, ref *catalog.Ref, identity objread.Identity, tailBytes int64) (f *segment.Footer, body []byte, err error) {
	if f, ok := r.footers.get(ref.Key, r.cfg.Clock()); ok && identity.Check(f) == nil {
		return f, nil, nil
	}
	var tail objread.Tail
	err = objread.Confirm(func() error {
		return r.eachBucket(ctx, ref, func(s *objstore.Store) (err error) {
			tail, err = objread.Footer(ctx, s, objread.Object{Key: ref.Key, Identity: identity, TailBytes: tailBytes})
			return err
		})
	})
	if err != nil {
		return nil, nil, err
	}
	if int64(len(tail.Bytes)) == tail.Info.Size {
		body = tail.Bytes
	}
	r.footers.put(ref.Key, tail.Footer, r.cfg.Clock().Add(keepFor))
	return tail.Footer, body, nil
}

// footerSet is the outcome of reading footers, by object key.
type footerSet map[string]*footerResult

type footerResult struct {
	footer *segment.Footer
	body   []byte // the whole object, if the read covered it
	err    error
}

func needsFooter(ref *catalog.Ref) bool {
	return ref.Chunks != 1 && ref.Kind != catalog.RefLost && ref.Kind.Known()
}

// footerBatch returns how many leading refs need at most n footers.
func footerBatch(refs []catalog.Ref, n int) int {
	keys := map[string]bool{}
	for i := range refs {
		if needsFooter(&refs[i]) {
			if keys[refs[i].Key] = true; len(keys) > n {
				return i
			}
		}
	}
	return len(refs)
}

// loadFooters reads the footers that refs need, in parallel.
func (r *Reader) loadFooters(ctx context.Context, refs []*catalog.Ref) footerSet {
	return r.loadFootersWith(ctx, refs, tailBytesOf)
}

// loadFootersWith takes the length of each object's first read.
func (r *Reader) loadFootersWith(ctx context.Context, refs []*catalog.Ref, tailBytes func(*catalog.Ref) int64) footerSet {
	set := footerSet{}
	var distinct []*catalog.Ref
	for _, ref := range refs {
		if needsFooter(ref) && set[ref.Key] == nil {
			set[ref.Key], distinct = &footerResult{}, append(distinct, ref)
		}
	}
	inParallel(len(distinct), r.smallGets(), func(i int) {
		res := set[distinct[i].Key]
		res.footer, res.body, res.err = r.footer(ctx, distinct[i], nil, tailBytes(distinct[i]))
	})
	return set
}

// tailBytes is tailBytesOf for a read of these times. One with a bound may need little of an object, so
// it guesses low, and takes a second GET for a long footer.
func (r timeRange) tailBytes(ref *catalog.Ref) int64 {
	const shortTailBytes = 2 << 10
	if r.bounded() && ref.Kind != catalog.RefStream {
		return shortTailBytes
	}
	return tailBytesOf(ref)
}

// tailBytesOf estimates the length of an object's footer and trailer. A stream object usually
// has only the ref's chunks.
func tailBytesOf(ref *catalog.Ref) int64 {
	const fixedBytes, entryBytes = 512, 60
	if ref.Kind == catalog.RefStream {
		return fixedBytes + entryBytes*int64(ref.Chunks)
	}
	return segment.TailBytes
}

package coldload

import (
	"context"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// newFooterCache returns a cache of footers by object key. It keeps limit of them whatever their size,
// and more while they are small: a consumer needs one small footer for each interleaved stream. Footers
// are read in parallel, so their keys decide which of one age is evicted.
func newFooterCache(limit int) *cache[string, *segment.Footer] {
	return &cache[string, *segment.Footer]{maxWeight: int64(limit) * weightPerFooter, minEntries: limit, compare: strings.Compare}
}

// weightPerFooter makes the default cache about 20 MB.
const weightPerFooter = 4096

// footerWeight is a footer's size in chunk table entries.
func footerWeight(f *segment.Footer) int64 {
	n := 32 + len(f.Chunks)
	if f.Slot != nil {
		n += len(f.Slot.Consumers)
		for i := range f.Chunks {
			n += len(f.Chunks[i].Ordinals) / 16
		}
	}
	return int64(n)
}

// footer returns an object's footer from the cache, or reads it starting with the last
// tailBytes. If that read covered the whole object, body is the object.
func (r *Reader) footer(ctx context.Context, ref *catalog.Ref, identity objread.Identity, tailBytes int64) (f *segment.Footer, body []byte, err error) {
	if f := r.footers.get(ref.Key); f != nil && identity.Check(f) == nil {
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
	r.footers.put(ref.Key, tail.Footer, footerWeight(tail.Footer))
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

package streamops

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// A ref records only its first and last row, and most seqs between them belong to other streams.
// To know whether an inner span of it has a row, expiry reads the chunk around that span.

const (
	// maxSeqRead bounds one request for the chunks of an object.
	maxSeqRead = 4 << 20
	// seqReadsAtOnce bounds the requests in flight.
	seqReadsAtOnce = 8
	// maxRuns keeps a busy stream's chunk small in the cache. Its shortest gaps count as rows.
	maxRuns = 256
)

// seqRun is consecutive rows of one stream.
type seqRun struct{ first, last segment.Seq }

// chunkID stays the same when a rewrite copies the chunk.
type chunkID struct {
	stream int64
	sum    uint64
}

type refID struct {
	stream int64
	first  segment.Seq
	key    string
}

// listCache keeps facts about stored data, which never changes, so that an object is not read
// again at each step that expiry takes through it. It empties itself when it is full.
// otter would cost more requests, because it prefers the much-used entries that expiry has passed to new ones.
type listCache[K comparable, V any] struct {
	mu    sync.Mutex
	lists map[K][]V
	size  int
	limit int // of size
}

func (c *listCache[K, V]) get(key K) []V {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lists[key]
}

func (c *listCache[K, V]) put(key K, list []V) {
	const entryCost = 4
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lists == nil || c.size > c.limit {
		c.lists, c.size = map[K][]V{}, 0
	}
	c.lists[key] = list
	c.size += entryCost + len(list)
}

// innerSpan is a span that includes neither end of its ref.
type innerSpan struct {
	*expiredSpan
	chunks []segment.Chunk // of the ref; nil if unknown
	around *segment.Chunk  // the one that has rows on both sides of the span
	runs   []seqRun        // of around; nil if unknown
}

func (s *innerSpan) refID() refID     { return refID{s.ref.StreamID, s.ref.First, s.ref.Key} }
func (s *innerSpan) chunkID() chunkID { return chunkID{s.ref.StreamID, s.around.Sum} }

// locate sets runs if the chunks' bounds are enough to know them, and otherwise around.
func (s *innerSpan) locate() {
	i := slices.IndexFunc(s.chunks, func(c segment.Chunk) bool { return c.Last >= s.first })
	if i < 0 {
		return
	}
	switch c := &s.chunks[i]; {
	case c.Rows == uint64(c.Last-c.First+1):
		s.runs = []seqRun{{c.First, c.Last}}
	case c.Rows == 2, s.first <= c.First, c.Last <= s.last:
		s.runs = []seqRun{{c.First, c.First}, {c.Last, c.Last}}
	default:
		s.around = c
	}
}

func (s *innerSpan) isEmpty() bool {
	return s.runs != nil && !slices.ContainsFunc(s.runs, func(r seqRun) bool { return r.first <= s.last && s.first <= r.last })
}

// withRows removes the spans that are known to have no row. It keeps those that it cannot read: a
// needless trim only costs work, while a missed one keeps expired rows.
func (m *Manager) withRows(ctx context.Context, spans []expiredSpan) []expiredSpan {
	var inner, unread []*innerSpan
	for i := range spans {
		if s, r := &spans[i], spans[i].ref; r.First < s.first && s.last < r.Last && r.Rows != uint64(r.Last-r.First+1) && r.Kind != catalog.RefLost {
			inner = append(inner, &innerSpan{expiredSpan: s})
		}
	}
	m.loadChunks(ctx, inner)
	for _, s := range inner {
		if s.locate(); s.around != nil {
			if s.runs = m.runs.get(s.chunkID()); s.runs == nil {
				unread = append(unread, s)
			}
		}
	}
	slices.SortFunc(unread, func(a, b *innerSpan) int {
		return cmp.Or(cmp.Compare(a.ref.Key, b.ref.Key), cmp.Compare(a.around.Offset, b.around.Offset))
	})
	readGroups(ctx, unread, m.readRuns, func(first, s *innerSpan) bool { return s.around.End()-first.around.Offset <= maxSeqRead })
	empty := map[*catalog.Ref]bool{}
	for _, s := range inner {
		empty[s.ref] = s.isEmpty()
	}
	return slices.DeleteFunc(spans, func(s expiredSpan) bool { return empty[s.ref] })
}

// readGroups calls read for neighbours that are in one object and fit one request. It stops at
// the first error, so that it does not wait for an unreachable bucket once per object.
func readGroups(ctx context.Context, spans []*innerSpan, read func(context.Context, []*innerSpan) error, fits func(first, s *innerSpan) bool) {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(seqReadsAtOnce)
	for len(spans) > 0 && ctx.Err() == nil {
		n := 1
		for n < len(spans) && spans[n].ref.Key == spans[0].ref.Key && fits(spans[0], spans[n]) {
			n++
		}
		group := spans[:n]
		g.Go(func() error { return read(ctx, group) })
		spans = spans[n:]
	}
	_ = g.Wait() // the spans that were not read are trimmed
}

func (m *Manager) loadChunks(ctx context.Context, spans []*innerSpan) {
	var unread []*innerSpan
	for _, s := range spans {
		if r := s.ref; r.Chunks == 1 {
			s.chunks = []segment.Chunk{{First: r.First, Last: r.Last, Rows: r.Rows, Offset: r.Offset, Stored: r.Stored, Raw: r.Raw, Codec: r.Codec, CRC: r.CRC, Sum: r.Sum}}
		} else if s.chunks = m.chunks.get(s.refID()); s.chunks == nil {
			unread = append(unread, s)
		}
	}
	slices.SortFunc(unread, func(a, b *innerSpan) int { return cmp.Compare(a.ref.Key, b.ref.Key) })
	readGroups(ctx, unread, m.readChunks, func(_, _ *innerSpan) bool { return true })
}

// readChunks reads the footer of the spans' object.
func (m *Manager) readChunks(ctx context.Context, spans []*innerSpan) error {
	set, err := m.classes.Set(string(spans[0].ref.Class))
	if err != nil {
		return err
	}
	tail, err := objread.AnyFooter(ctx, set, objread.Object{Key: spans[0].ref.Key})
	if err != nil {
		return err
	}
	for _, s := range spans {
		for _, c := range tail.Footer.Chunks {
			if c.Stream == s.ref.Stream && c.Epoch == s.ref.Epoch {
				c.Ordinals = nil
				s.chunks = append(s.chunks, c)
			}
		}
		m.chunks.put(s.refID(), s.chunks)
	}
	return nil
}

// readRuns reads the chunks around the spans, which are in order in one object, with one request.
func (m *Manager) readRuns(ctx context.Context, spans []*innerSpan) error {
	set, err := m.classes.Set(string(spans[0].ref.Class))
	if err != nil {
		return err
	}
	start, last := spans[0].around.Offset, spans[len(spans)-1]
	err = objread.Any(ctx, set, func(store *objstore.Store) error {
		body, _, err := store.ReadRange(ctx, last.ref.Key, start, last.around.End()-start)
		if err != nil {
			return err
		}
		return m.decodeRuns(spans, body)
	})
	if objread.IsDamaged(err) {
		return nil // the other objects can still be read
	}
	return err
}

// decodeRuns sets the runs of each span whose chunk is valid. body starts at the first span's chunk.
func (m *Manager) decodeRuns(spans []*innerSpan, body []byte) (damage error) {
	start := spans[0].around.Offset
	for _, s := range spans {
		if end := s.around.End() - start; s.runs == nil && end <= int64(len(body)) {
			s.runs = joinRuns(runsOf(s.around, body[s.around.Offset-start:end]))
			if s.runs == nil {
				damage = segment.ErrCorrupt
				continue
			}
			m.runs.put(s.chunkID(), s.runs)
		}
	}
	return damage
}

// runsOf returns the runs of a chunk, or nil if it is corrupt.
func runsOf(c *segment.Chunk, stored []byte) (runs []seqRun) {
	raw, err := segment.DecodeChunk(c, stored)
	if err != nil {
		return nil
	}
	for len(raw) > 0 {
		f, n, err := segment.ParseChunkFrame(raw)
		o, invalid := f.Origin() // cleaned rows expire too, which moves a partition's first offset
		if err != nil || invalid != nil {
			return nil
		}
		runs, raw = append(runs, seqRun{segment.Seq(o.First), segment.Seq(o.Last)}), raw[n:]
	}
	return runs
}

// joinRuns closes the shortest gaps, so that at most maxRuns remain.
func joinRuns(runs []seqRun) []seqRun {
	if len(runs) <= maxRuns {
		return runs
	}
	gaps := make([]segment.Seq, len(runs)-1)
	for i := range gaps {
		gaps[i] = runs[i+1].first - runs[i].last
	}
	longestClosed := slices.Sorted(slices.Values(gaps))[len(gaps)-maxRuns]
	joined := []seqRun{runs[0]}
	for i, gap := range gaps {
		if gap > longestClosed {
			joined = append(joined, runs[i+1])
		} else {
			joined[len(joined)-1].last = runs[i+1].last
		}
	}
	return joined
}

package streamops

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// A ref records only its first and last row, and most seqs between them belong to other streams.
// To know whether an inner span of it has a row, expiry reads the ref's chunk.

const (
	// maxSeqRead bounds one request for the chunks of an object.
	maxSeqRead = 8 << 20
	// maxCachedRuns bounds the cache to about 16 MiB. An entry costs as much as entryRuns runs.
	maxCachedRuns = 1 << 20
	entryRuns     = 8
)

// seqRun is consecutive rows of one stream.
type seqRun struct{ first, last segment.Seq }

type chunkID struct {
	stream int64
	sum    uint64
}

// seqCache keeps the runs of chunks, which never change, so that a pack is not read again at
// each step that expiry takes through it.
type seqCache struct {
	mu   sync.Mutex
	runs map[chunkID][]seqRun
	size int
}

func (c *seqCache) get(r *catalog.Ref) []seqRun {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.runs[chunkID{r.StreamID, r.Sum}]
}

func (c *seqCache) put(r *catalog.Ref, runs []seqRun) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.runs == nil || c.size > maxCachedRuns {
		c.runs, c.size = map[chunkID][]seqRun{}, 0
	}
	c.runs[chunkID{r.StreamID, r.Sum}] = runs
	c.size += entryRuns + len(runs)
}

// withRows removes the spans that are known to have no row. It keeps those whose ref has several
// chunks or cannot be read: a needless trim only costs work, while a missed one keeps expired rows.
func (m *Manager) withRows(ctx context.Context, spans []expiredSpan) []expiredSpan {
	known := map[*catalog.Ref][]seqRun{}
	var unread []*catalog.Ref
	for _, s := range spans {
		switch r := s.ref; {
		case s.first == r.First, s.last == r.Last, r.Rows == uint64(r.Last-r.First+1), r.Kind == catalog.RefLost, r.Chunks != 1:
		case r.Rows == 2:
			known[r] = []seqRun{{r.First, r.First}, {r.Last, r.Last}}
		default:
			if known[r] = m.seqs.get(r); known[r] == nil {
				unread = append(unread, r)
			}
		}
	}
	slices.SortFunc(unread, func(a, b *catalog.Ref) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Offset, b.Offset)) })
	for len(unread) > 0 {
		n := 1
		for n < len(unread) && unread[n].Key == unread[0].Key && unread[n].Offset+unread[n].Stored-unread[0].Offset <= maxSeqRead {
			n++
		}
		if m.readRuns(ctx, unread[:n], known) != nil {
			break // do not wait for an unreachable bucket once per object
		}
		unread = unread[n:]
	}
	return slices.DeleteFunc(spans, func(s expiredSpan) bool {
		runs := known[s.ref]
		return runs != nil && !slices.ContainsFunc(runs, func(r seqRun) bool { return r.first <= s.last && s.first <= r.last })
	})
}

// readRuns reads chunks of one object, which are in order, with one request.
func (m *Manager) readRuns(ctx context.Context, refs []*catalog.Ref, into map[*catalog.Ref][]seqRun) error {
	set, err := m.classes.Set(string(refs[0].Class))
	if err != nil {
		return err
	}
	start, last := refs[0].Offset, refs[len(refs)-1]
	body, _, err := set.First().ReadRange(ctx, last.Key, start, last.Offset+last.Stored-start)
	if err != nil {
		return err
	}
	for _, r := range refs {
		if end := r.Offset - start + r.Stored; end <= int64(len(body)) {
			if into[r] = runsOf(r, body[r.Offset-start:end]); into[r] != nil {
				m.seqs.put(r, into[r])
			}
		}
	}
	return nil
}

// runsOf returns the runs of a ref's only chunk, or nil if that is corrupt.
func runsOf(r *catalog.Ref, stored []byte) (runs []seqRun) {
	raw, err := segment.DecodeChunk(&segment.Chunk{Stored: r.Stored, Raw: r.Raw, Codec: r.Codec, CRC: r.CRC, Sum: r.Sum}, stored)
	if err != nil {
		return nil
	}
	for b, err := range segment.FramesInto(raw, new(segment.Batch)) {
		if err != nil {
			return nil
		}
		runs = append(runs, seqRun{b.First, b.Last()})
	}
	return runs
}

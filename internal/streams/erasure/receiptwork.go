package erasure

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Target is a stream that a receipt covers.
type Target struct {
	Stream Tag
	// Before is the end of its deleted rows, which must leave the buckets too.
	Before segment.Pos
	// Replaced means that its older copies must leave as well, because they can have cleaned rows.
	Replaced bool
}

// Work is what must leave the buckets before a receipt is complete.
type Work struct {
	Targets []Target
	// Through has every chain of a target, with its last seq that must leave.
	Through map[segment.Chain]segment.Seq
	// Expired has the watermarks of those chains.
	Expired map[segment.Chain]segment.Seq
	// Serial selects the targets' entries up to this one. It is 0 for a purge.
	Serial uint64
	// All makes a target of every stream with such an entry.
	All bool
	// Prefixes make a target of each of their streams that has erased, deleted or expired rows.
	Prefixes []Prefix
	// omitsDeleted means that Prefixes have replaced targets with deleted rows. It is not stored.
	omitsDeleted bool
}

// Add adds a target, and sets Through and Expired. last is the stream's last erased row, or s.Last
// for a target that is Replaced. It may be zero.
func (w *Work) Add(s *catalog.Stream, t Target, last segment.Pos, chains []catalog.ChainRow) {
	w.Targets = append(w.Targets, t)
	deletedEnd := segment.Pos{Epoch: t.Before.Epoch, Seq: max(t.Before.Seq, 1) - 1}
	if s.Last.Less(deletedEnd) {
		deletedEnd = s.Last
	}
	last = segment.Later(last, deletedEnd)
	newest := segment.Later(last, s.Last)
	shards := map[segment.Epoch]uint32{}
	for i := range chains {
		shards[chains[i].Epoch]++
	}
	own := make(map[segment.Epoch]segment.Shard, len(shards))
	for epoch, n := range shards {
		own[epoch] = segment.ShardOf(s.Name, n)
	}
	for i := range chains {
		c := &chains[i]
		if c.Epoch > newest.Epoch || c.Shard != own[c.Epoch] {
			continue
		}
		expired := min(c.WatermarkSeq, lastSeqUpTo(c, newest))
		raise(&w.Through, c.Chain, max(lastSeqUpTo(c, last), expired))
		if c.WatermarkSeq > 0 {
			raise(&w.Expired, c.Chain, c.WatermarkSeq)
		}
	}
}

// lastSeqUpTo returns the last seq of a chain that is not after p.
func lastSeqUpTo(c *catalog.ChainRow, p segment.Pos) segment.Seq {
	switch {
	case c.Epoch < p.Epoch:
		return max(c.NextSeq, 1) - 1
	case c.Epoch == p.Epoch:
		return p.Seq
	}
	return 0
}

func raise(seqs *map[segment.Chain]segment.Seq, c segment.Chain, seq segment.Seq) {
	if *seqs == nil {
		*seqs = map[segment.Chain]segment.Seq{}
	}
	(*seqs)[c] = max((*seqs)[c], seq)
}

// coversDeleted reports whether it covers rows that no search could see.
func (w *Work) coversDeleted() bool {
	hasDeleted := func(t Target) bool { return t.Replaced || t.Before != segment.Pos{} }
	return slices.ContainsFunc(w.Targets, hasDeleted) || len(w.Expired) > 0 || w.omitsDeleted
}

// union has one target per stream, sorted by tag.
func (w *Work) union(other *Work) Work {
	out := Work{Serial: max(w.Serial, other.Serial), All: w.All || other.All}
	targets := slices.Concat(w.Targets, other.Targets)
	slices.SortFunc(targets, func(a, b Target) int { return cmp.Compare(a.Stream, b.Stream) })
	for _, t := range targets {
		n := len(out.Targets)
		if n == 0 || out.Targets[n-1].Stream != t.Stream {
			out.Targets = append(out.Targets, t)
			continue
		}
		same := &out.Targets[n-1]
		same.Before, same.Replaced = segment.Later(same.Before, t.Before), same.Replaced || t.Replaced
	}
	for _, part := range []*Work{w, other} {
		for _, p := range part.Prefixes {
			if !slices.Contains(out.Prefixes, p) {
				out.Prefixes = append(out.Prefixes, p)
			}
		}
		for c, seq := range part.Through {
			raise(&out.Through, c, seq)
		}
		for c, seq := range part.Expired {
			raise(&out.Expired, c, seq)
		}
	}
	return out
}

func (w *Work) equal(other *Work) bool {
	sameChains := maps.Equal(w.Through, other.Through) && maps.Equal(w.Expired, other.Expired)
	sameStreams := w.All == other.All && slices.Equal(w.Targets, other.Targets) && slices.Equal(w.Prefixes, other.Prefixes)
	return sameChains && sameStreams && w.Serial == other.Serial
}

// A page of targets is a version byte and then, for each target, its tag in 8 big-endian bytes, a
// byte for Replaced, and the epoch and seq of Before as varints.
const (
	targetsVersion = 1
	// targetsPerPage keeps a page below 128 KiB.
	targetsPerPage = 5000
)

func encodeTargets(targets []Target) []byte {
	page := []byte{targetsVersion}
	for _, t := range targets {
		var replaced byte
		if t.Replaced {
			replaced = 1
		}
		page = append(binary.BigEndian.AppendUint64(page, uint64(t.Stream)), replaced)
		page = binary.AppendUvarint(binary.AppendUvarint(page, uint64(t.Before.Epoch)), uint64(t.Before.Seq))
	}
	return page
}

func decodeTargets(page []byte) (targets []Target, ok bool) {
	if len(page) == 0 || page[0] != targetsVersion {
		return nil, false
	}
	for rest := page[1:]; len(rest) > 0; {
		if len(rest) < 9 || rest[8] > 1 {
			return nil, false
		}
		t := Target{Stream: Tag(binary.BigEndian.Uint64(rest)), Replaced: rest[8] == 1}
		epoch, n := binary.Uvarint(rest[9:])
		if n <= 0 || epoch > math.MaxUint32 {
			return nil, false
		}
		seq, m := binary.Uvarint(rest[9+n:])
		if m <= 0 {
			return nil, false
		}
		t.Before = segment.Pos{Epoch: segment.Epoch(epoch), Seq: segment.Seq(seq)}
		targets, rest = append(targets, t), rest[9+n+m:]
	}
	return targets, true
}

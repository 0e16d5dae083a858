package localtier

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// slotSummary is the segment.Footer.Summary of a segment.
type slotSummary struct {
	segment segment.UUID
	text    string
}

// refLister is the optional part of the catalog that lists an object's rows.
type refLister interface {
	Liveness(ctx context.Context, key string) ([]catalog.LiveRef, error)
}

// metadata is a slot's object metadata.
func (s *shardLog) metadata(ctx context.Context, p parcel) map[string]string {
	meta, prev := p.meta.Map(), p.bundle.Identity().Prev
	if p.id <= s.chainRow().Condemned {
		return meta // no rebuild needs the predecessor, whose streams may have been purged
	}
	last := s.lastSent.Load()
	if p.turn.complete == nil && (last == nil || last.segment != prev) { // an early upload's predecessor is not registered yet
		last = &slotSummary{prev, s.registeredSummary(ctx, p.id-1, prev)}
		s.lastSent.Store(last)
	}
	if last != nil && last.segment == prev && last.text != "" {
		meta[segment.MetaPreviousRows] = last.text
	}
	return meta
}

// registeredSummary describes a slot from before a restart or takeover without a bucket request.
// It is empty unless the catalog lists all of the slot's rows. An upload does not depend on it.
func (s *shardLog) registeredSummary(ctx context.Context, id segment.ID, uuid segment.UUID) string {
	cat, ok := s.catalog.(refLister)
	if !ok || id == 0 {
		return ""
	}
	slots, err := s.catalog.Slots(ctx, s.chain, id, 1)
	if err != nil || len(slots) == 0 || slots[0].UUID != uuid || slots[0].First == slots[0].Next {
		return ""
	}
	refs, err := cat.Liveness(ctx, segment.SlotKey(s.chain, id))
	if err != nil {
		return ""
	}
	var footer segment.Footer
	var rows uint64
	for i := range refs {
		r := &refs[i]
		footer.Chunks = append(footer.Chunks, segment.Chunk{Stream: r.Stream, First: r.First, Last: r.Last, Rows: r.Rows})
		rows += r.Rows
	}
	if rows != uint64(slots[0].Next-slots[0].First) {
		return ""
	}
	return footer.Summary()
}

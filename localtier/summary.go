package localtier

import (
	"context"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// slotSummary is the segment.Footer.Summary of a segment.
type slotSummary struct {
	segment segment.UUID
	text    string
}

// slotSummaries lets each slot describe the rows of its predecessor. It is safe for concurrent use.
type slotSummaries struct {
	*shardenv.Env
	shard    interface{ ChainRow() catalog.ChainRow }
	lastSent atomic.Pointer[slotSummary]
}

// sent records a slot that was just uploaded.
func (s *slotSummaries) sent(id segment.UUID, footer *segment.Footer) {
	s.lastSent.Store(&slotSummary{id, footer.Summary()})
}

// metadata is a slot's object metadata.
func (s *slotSummaries) metadata(ctx context.Context, p parcel) map[string]string {
	meta, prev := p.meta.Map(), p.bundle.Identity().Prev
	if p.id <= s.shard.ChainRow().Condemned {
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
func (s *slotSummaries) registeredSummary(ctx context.Context, id segment.ID, uuid segment.UUID) string {
	if id == 0 {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, s.Delays().ForCatalog(absorbPatience)) // uploads continue during an outage
	defer cancel()
	slots, err := s.Catalog.Slots(ctx, s.Chain, id, 1)
	if err != nil || len(slots) == 0 || slots[0].UUID != uuid || slots[0].First == slots[0].Next {
		return ""
	}
	refs, err := s.Catalog.Liveness(ctx, segment.SlotKey(s.Chain, id))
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

package cleaner

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/segment"
)

// planRefs is a page of one partition's plan. It is small, because refs in slots are not needed.
const planRefs = 64

// planSettled plans the partitions, after settling the slots that they cannot wait for. Cleaning
// never reads a slot itself, so each is downloaded once and no commit of settle is refused.
func (s *shardPass) planSettled(ctx context.Context, partitions []*candidate) error {
	for len(partitions) > 0 {
		if err := s.plan(ctx, partitions); err != nil {
			return err
		}
		drained := map[segment.Chain]bool{}
		for _, p := range partitions {
			if p.slot == nil || !s.mustDrain(p) {
				continue
			}
			c := p.slot.Chain
			drained[c], s.drained[c] = true, true
			s.host.SetError(c.String(), s.drainChain(ctx, c)) // after a failure, the settled rows can still be cleaned
		}
		partitions = slices.DeleteFunc(slices.Clone(partitions), func(p *candidate) bool { return p.slot == nil || !drained[p.slot.Chain] })
	}
	return nil
}

func (s *shardPass) settles(c segment.Chain) bool {
	e := catalog.EpochIn(s.epochs, c.Epoch)
	return e == nil || e.Settle
}

func (s *shardPass) mustDrain(p *candidate) bool {
	c := p.slot.Chain
	return !s.drained[c] && (p.Reason != NotDue || !s.settles(c) && s.until(s.memory.drained[c].Add(s.readGrace())) <= 0)
}

// drainChain settles the slots that a chain has now.
func (s *shardPass) drainChain(ctx context.Context, c segment.Chain) error {
	row, err := s.Catalog.Chain(ctx, c)
	if err != nil {
		return err
	}
	outputs, err := s.host.Drain(ctx, c, row.AbsorbedEnd-1)
	s.result.Worked += outputs
	if err != nil {
		return err
	}
	if s.settles(c) {
		return nil
	}
	s.memory.drained[c] = s.Clock()
	// Nothing else deletes the slots of such an epoch. The last one may be a rebuild's fence, which stays.
	return s.host.ExpireSlots(ctx, map[segment.Chain][]segment.Seq{c: {row.NextSeq - 1}}, true)
}

// plan reads each partition's refs up to the first one in a slot.
func (s *shardPass) plan(ctx context.Context, partitions []*candidate) error {
	for _, p := range partitions {
		p.Plan, p.slot, p.Err, p.listed = catalog.Plan{}, nil, nil, 0
	}
	for len(partitions) > 0 {
		requests := make([]catalog.PlanRequest, len(partitions))
		for i, p := range partitions {
			if requests[i] = (catalog.PlanRequest{Stream: p.Stream.Name, To: p.PlanThrough(), Limit: planRefs + p.listed}); p.listed > 0 {
				requests[i].From = p.next
			} else if p.After != (segment.Pos{}) {
				requests[i].From = p.After.Next()
			}
		}
		pages, err := streambatch.PlanStreams(ctx, s.Catalog, requests)
		if err != nil {
			return err
		}
		var unfinished []*candidate
		for i, p := range partitions {
			if p.addPage(&pages[i], requests[i].From) {
				unfinished = append(unfinished, p)
			}
		}
		partitions = unfinished
	}
	return nil
}

func (p *candidate) addPage(page *catalog.Plan, from segment.Pos) (more bool) {
	if p.listed > 0 && len(page.Refs) > 0 && page.Refs[0].FirstPos().Less(from) {
		p.Err = fmt.Errorf("%w: its objects were merged while they were listed", catalog.ErrConflict)
		return false
	}
	if n := len(page.Refs); n > 0 {
		p.listed, p.next = p.listed+n, page.Refs[n-1].LastPos().Next()
	}
	more = page.More
	if p.erased != nil {
		page.Refs = p.keepErased(page.Refs)
	} else if i := slices.IndexFunc(page.Refs, func(r catalog.Ref) bool { return r.IsSlot() }); i >= 0 {
		p.slot, page.Refs, more = new(page.Refs[i]), page.Refs[:i], false
	}
	if p.Plan.Cuts == nil {
		p.Plan.Stream, p.Plan.LiveFrom, p.Plan.Cuts = page.Stream, page.LiveFrom, map[segment.Epoch]segment.Pos{}
	}
	maps.Copy(p.Plan.Cuts, page.Cuts)
	p.Plan.Refs = slices.DeleteFunc(append(p.Plan.Refs, page.Refs...), func(r catalog.Ref) bool { return r.Dead(p.Plan.LiveIn(r.Epoch)) })
	return more
}

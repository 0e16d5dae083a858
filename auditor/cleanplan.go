package auditor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/core/cleaner"
	"github.com/strandline/strandline/internal/state/cleaned"
	"github.com/strandline/strandline/internal/storage/streambatch"
	"github.com/strandline/strandline/segment"
)

// planRefs is a page of one partition's plan. It is small, because refs in slots are not needed.
const planRefs = 64

// planSettled plans the partitions, after settling the slots that they cannot wait for. Cleaning
// never reads a slot itself, so each is downloaded once and no commit of settle is refused.
func (s *cleanShard) planSettled(ctx context.Context, partitions []*partition) error {
	for len(partitions) > 0 {
		if err := s.plan(ctx, partitions); err != nil || s.cfg.DryRun {
			return err
		}
		drained := map[segment.Chain]bool{}
		for _, p := range partitions {
			if p.slot == nil || !s.mustDrain(p) {
				continue
			}
			c := p.slot.Chain
			drained[c], s.drained[c] = true, true
			if err := s.drainChain(ctx, c); err != nil { // the settled rows can still be cleaned
				s.fail(cleaned.Duty, c.String(), err)
			} else {
				s.clear(cleaned.Duty, c.String())
			}
		}
		partitions = slices.DeleteFunc(slices.Clone(partitions), func(p *partition) bool { return p.slot == nil || !drained[p.slot.Chain] })
	}
	return nil
}

func (s *cleanShard) settles(c segment.Chain) bool {
	e := catalog.EpochIn(s.epochs, c.Epoch)
	return e == nil || e.Settle
}

func (s *cleanShard) mustDrain(p *partition) bool {
	c := p.slot.Chain
	return !s.drained[c] && (p.Reason != cleaner.NotDue || !s.settles(c) && s.rest(s.cleaning.drained[c].Add(s.readGrace())) <= 0)
}

// drainChain settles the slots that a chain has now.
func (s *cleanShard) drainChain(ctx context.Context, c segment.Chain) error {
	row, err := s.Catalog.Chain(ctx, c)
	if err != nil {
		return err
	}
	for range maxBatches {
		r, err := s.settler.Drain(ctx, c, row.AbsorbedEnd-1, s.ID+"/"+cleanDuty) // not the settle duty's lease
		s.moved(string(catalog.DutySettle), &r)
		if s.worked += r.Outputs; err != nil {
			return err
		} else if len(r.Failures) > 0 && !raced(&r) {
			s.alarms(ctx, cleaned.Duty, r.Failures)
			return fmt.Errorf("settle stream %q of chain %s: %w", r.Failures[0].Stream, c, r.Failures[0].Err)
		} else if r.Outputs+r.Resolved == 0 {
			break
		}
	}
	if s.settles(c) {
		return nil
	}
	s.cleaning.drained[c] = s.Clock()
	// Nothing else deletes the slots of such an epoch. The last one may be a rebuild's fence, which stays.
	_, err = s.recordSlots(ctx, map[segment.Chain][]deadSpan{c: {{last: row.NextSeq - 1}}}, true)
	return err
}

// plan reads each partition's refs up to the first one in a slot.
func (s *cleanShard) plan(ctx context.Context, partitions []*partition) error {
	for _, p := range partitions {
		p.Plan, p.slot, p.Err = catalog.Plan{}, nil, nil
	}
	for len(partitions) > 0 {
		requests := make([]catalog.PlanRequest, len(partitions))
		for i, p := range partitions {
			n := len(p.Plan.Refs)
			if requests[i] = (catalog.PlanRequest{Stream: p.Stream.Name, To: p.PlanThrough(), Limit: planRefs + n}); n > 0 {
				requests[i].From = p.Plan.Refs[n-1].LastPos().Next()
			} else if p.After != (segment.Pos{}) {
				requests[i].From = p.After.Next()
			}
		}
		pages, err := streambatch.PlanStreams(ctx, s.Catalog, requests)
		if err != nil {
			return err
		}
		var unfinished []*partition
		for i, p := range partitions {
			if p.addPage(&pages[i], requests[i].From) {
				unfinished = append(unfinished, p)
			}
		}
		partitions = unfinished
	}
	return nil
}

func (p *partition) addPage(page *catalog.Plan, from segment.Pos) (more bool) {
	if len(p.Plan.Refs) > 0 && len(page.Refs) > 0 && page.Refs[0].FirstPos().Less(from) {
		p.Err = fmt.Errorf("%w: its objects were merged while they were listed", catalog.ErrConflict)
		return false
	}
	if i := slices.IndexFunc(page.Refs, func(r catalog.Ref) bool { return r.IsSlot() }); i >= 0 {
		p.slot, page.Refs = new(page.Refs[i]), page.Refs[:i]
	}
	if p.Plan.Cuts == nil {
		p.Plan.Stream, p.Plan.LiveFrom, p.Plan.Cuts = page.Stream, page.LiveFrom, map[segment.Epoch]segment.Pos{}
	}
	maps.Copy(p.Plan.Cuts, page.Cuts)
	p.Plan.Refs = slices.DeleteFunc(append(p.Plan.Refs, page.Refs...), func(r catalog.Ref) bool { return r.Dead(p.Plan.LiveIn(r.Epoch)) })
	return page.More && p.slot == nil
}

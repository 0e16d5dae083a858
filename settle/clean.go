package settle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// cleanedGeneration is the first generation of cleaned packs. No other pack reaches it, so rows that
// are rewritten often are not merged with those of other streams.
const cleanedGeneration = 64

// Clean is how the auditor replaces the dead rows of streams with gaps. Unless it fails or
// is idle, every rewrite is committed whose stream is not in Report.Failures.
func (s *Settler) Clean(ctx context.Context, b cleaned.Batch) (Report, error) {
	lease := &lease{cat: s.Catalog, holder: b.Holder, length: s.cfg.Lease, clock: s.Clock}
	if err := lease.take(ctx); errors.Is(err, errLeaseLost) {
		return Report{Idle: IdleLease}, nil
	} else if err != nil {
		return Report{}, fmt.Errorf("take the lease: %w", err)
	}
	rep, err := s.clean(ctx, b, lease)
	return rep, errors.Join(err, lease.release(ctx))
}

func (s *Settler) clean(ctx context.Context, b cleaned.Batch, lease *lease) (rep Report, _ error) {
	rewrites, err := s.decide(ctx, b, lease)
	if err != nil || len(rewrites) == 0 {
		return rep, err
	}
	deadline, _, err := s.jobDeadline(ctx)
	if err != nil {
		return rep, err
	}
	now, err := s.Catalog.Now(ctx)
	if err != nil {
		return rep, err
	}
	bound := s.bound(deadline)
	jobs := planClean(rewrites, now, order{b.Holder, min(bound, s.cfg.TailTarget), &s.cfg})
	for len(jobs) > 0 && err == nil {
		var next batch // without a time, because the refs are as old as the decision
		for sum := int64(0); len(jobs) > 0; jobs = jobs[1:] {
			if jobs[0].each(func(r *catalog.Ref) { sum += r.Stored }); sum > bound && len(next.jobs) > 0 {
				break
			}
			jobs[0].allow, next.jobs = b.Allow, append(next.jobs, jobs[0])
		}
		if err := s.applyTrims(ctx, next.jobs); err != nil {
			return rep, err
		}
		var outs []*outcome
		outs, err = s.move(ctx, next, deadline, lease)
		for _, o := range outs {
			rep.add(o)
		}
	}
	return rep, err
}

// applyTrims drops the rows that were trimmed since the jobs were planned. A cleaned output cannot be
// committed across a trim, so a long decision would otherwise never get past a periodic expiry.
func (s *Settler) applyTrims(ctx context.Context, jobs []*job) error {
	for _, j := range jobs {
		for members := range slices.Chunk(j.members, recheckRuns) {
			requests := make([]catalog.PlanRequest, len(members))
			for i, mem := range members {
				requests[i] = catalog.PlanRequest{Stream: mem.stream, From: mem.runs[0].refs[0].FirstPos(), Limit: 1}
			}
			plans, err := streambatch.PlanStreams(ctx, s.Catalog, requests)
			if err != nil {
				return err
			}
			for i, mem := range members {
				if live := plans[i].LiveFrom; mem.liveFrom.Less(live) {
					var refs []catalog.Ref
					mem.each(func(r *catalog.Ref) { refs = append(refs, *r) })
					mem.liveFrom, mem.runs = live, runsOf(refs, live)
				}
			}
		}
		j.members = slices.DeleteFunc(j.members, func(mem *member) bool { return len(mem.runs) == 0 })
	}
	return nil
}

// decide keeps the lease while the caller scans.
func (s *Settler) decide(ctx context.Context, b cleaned.Batch, lease *lease) ([]cleaned.Rewrite, error) {
	m, err := s.newMover(0, lease)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var holding sync.WaitGroup
	holding.Go(func() { lease.hold(ctx, cancel) })
	defer holding.Wait()
	defer cancel(nil)
	return b.Decide(ctx, (&scanner{mover: m, footers: map[string]*tail{}}).run)
}

// planClean gives each stream objects of its own, or a place in its chain's pack if little of it is
// kept. A job reads at most o.bound bytes, or one ref.
func planClean(rewrites []cleaned.Rewrite, now time.Time, o order) (jobs []*job) {
	slices.SortFunc(rewrites, func(a, b cleaned.Rewrite) int { return strings.Compare(a.Plan.Stream.Name, b.Plan.Stream.Name) })
	packs, packed := map[segment.Chain]*job{}, map[segment.Chain]int64{}
	for i := range rewrites {
		w := &rewrites[i]
		for refs := w.Plan.Refs; len(refs) > 0; {
			chain, n, stored := refs[0].Chain, 1, refs[0].Stored
			for ; n < len(refs) && refs[n].Chain == chain && stored+refs[n].Stored <= o.bound; n++ {
				stored += refs[n].Stored
			}
			mem := &member{stream: w.Plan.Stream.Name, liveFrom: w.Plan.LiveIn(chain.Epoch), dead: w.Dead}
			mem.runs, refs = runsOf(refs[:n], mem.liveFrom), refs[n:]
			if w.Dead == nil || w.KeptBytes >= o.cfg.StreamObjectMin {
				jobs = append(jobs, streamJob(mem))
				continue
			}
			// Two parts of one stream exceed the bound, so they never share a pack.
			if packed[chain] += stored; packs[chain] == nil || packed[chain] > o.bound {
				id := catalog.CleanedPackIDs + segment.ID(now.UnixMicro()) + segment.ID(len(jobs))
				packs[chain], packed[chain] = chainPack(chain, id, id), stored
				packs[chain].generation, jobs = cleanedGeneration, append(jobs, packs[chain])
			}
			packs[chain].members = append(packs[chain].members, mem)
		}
	}
	for _, j := range jobs {
		j.holder, j.revision = o.holder, nextRevision(j.members)
	}
	return jobs
}

// hasUnusedRecords reports whether an object has rows of a topic that none of the runs would serve.
// Cleaning finds old copies through the refs that it replaces, so these would get no deadline (I13).
func hasUnusedRecords(f *segment.Footer, runs []catalog.Run) bool {
	refs := map[string][]*catalog.Ref{}
	for i := range runs {
		r := &runs[i].New
		refs[r.Stream] = append(refs[r.Stream], r)
	}
	return slices.ContainsFunc(f.Chunks, func(c segment.Chunk) bool {
		return topic.PrefixOf(c.Stream) != "" &&
			!slices.ContainsFunc(refs[c.Stream], func(r *catalog.Ref) bool { return r.First <= c.First && c.Last <= r.Last })
	})
}

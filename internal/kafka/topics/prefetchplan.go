package topics

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

const (
	// plansAtOnce bounds the catalog connections of all downloads. Behind a pooler, a writer has only four.
	plansAtOnce = 2
	// A partition plans its even share of refs, up to maxEvenRefs. A busier one plans twice what it
	// has last used, up to maxPlanRefs.
	maxEvenRefs, maxPlanRefs = 128, 1024
	// A chunk above maxSharedChunk is left to a partitionRead, unless its replay has space for two.
	maxSharedChunk = 1 << 20
	// maxDecodedChunk bounds the buffer in which a fetch decodes a chunk.
	maxDecodedChunk = 16 << 20
)

// prefetchPlan is what a prefetch will download. Refs are kept between downloads, so that each is
// read from the catalog once. One that has become stale fails its GET, or the check of its lease.
type prefetchPlan struct {
	next      segment.Pos // the first position that is not downloaded, or zero if it is unknown
	rowsInRef int64       // after a seek: the rows from the consumer's offset to the end of the ref at next
	planned   []catalog.Ref
	complete  bool // no refs will follow those
	lastUsed  int  // how many refs the last download took
}

func (p *prefetchPlan) stop() { p.planned, p.complete = nil, true }

// dropPlanned frees the refs, which are then planned again.
func (p *prefetchPlan) dropPlanned() {
	p.planned, p.complete = nil, p.complete && len(p.planned) == 0
}

// planStreams calls use with the plan of each request.
func (s *Service) planStreams(ctx context.Context, requests []catalog.PlanRequest, use func(i int, plan *catalog.Plan)) error {
	for first := 0; first < len(requests); first += topic.Page {
		plans, err := s.planPage(ctx, requests[first:min(first+topic.Page, len(requests))])
		if err != nil {
			return err
		}
		for i := range plans {
			use(first+i, &plans[i])
		}
	}
	return nil
}

func (s *Service) planPage(ctx context.Context, requests []catalog.PlanRequest) ([]catalog.Plan, error) {
	err := s.plans.Acquire(ctx, 1)
	if wakeup.Yield(ctx); err != nil {
		return nil, err
	}
	defer s.plans.Release(1)
	return streambatch.PlanStreams(ctx, s.broker.Catalog(), requests)
}

// plan extends the plans that run low. It makes no query while each has half of its refs.
func (d *sharedDownload) plan(ctx context.Context) error {
	var low []*sharedStream
	var requests []catalog.PlanRequest
	due := false
	for _, s := range d.streams {
		if s.key.open.closed.Load() {
			s.stop()
		}
		have, want := len(s.planned), d.wantedRefs(s)
		if s.complete || have > want*2/3 {
			continue
		}
		r := catalog.PlanRequest{Stream: s.key.open.stream, From: s.next, Limit: want - have}
		if have > 0 {
			r.From = s.planned[have-1].LastPos().Next()
		}
		low, requests, due = append(low, s), append(requests, r), due || have <= want/2
	}
	var err error
	if d.disk, err = diskStart(ctx, d.log); err != nil || !due {
		return err
	}
	if _, err := d.broker.Erasures().Current(ctx); err != nil { // otherwise the download could outdate its own mark
		return err
	}
	d.lease, d.mark = d.broker.NewReadLease(), d.forgetMark()
	return d.planStreams(ctx, requests, func(i int, plan *catalog.Plan) { d.extend(low[i], plan) })
}

// extend adds a plan's refs, as far as they are shareable. It does not look for
// missing ones, because a fetch checks the offset of every record.
func (d *sharedDownload) extend(s *sharedStream, plan *catalog.Plan) {
	refs := plan.Refs[:d.shareable(plan.Refs)]
	s.complete = !plan.More || len(refs) < len(plan.Refs)
	if len(refs) == 0 {
		s.complete = true
		return
	}
	if s.isNew {
		s.next = segment.Later(s.next, plan.LiveIn(refs[0].Epoch))
		s.leased = s.key.open.leasedThrough(refs[0].FirstPos(), refs[len(refs)-1].LastPos())
	}
	if n := len(s.planned) + len(refs); n > cap(s.planned) || n < cap(s.planned)/2 {
		s.planned = slices.Concat(s.planned, refs)
	} else {
		s.planned = append(s.planned, refs...)
	}
}

func (d *sharedDownload) wantedRefs(s *sharedStream) int {
	return min(max(d.planRefs, 2*s.lastUsed), maxPlanRefs)
}

// shareable returns how many leading refs a download should read.
func (d *sharedDownload) shareable(refs []catalog.Ref) int {
	for i := range refs {
		r := &refs[i]
		stored := r.Kind.Known() && r.Kind != catalog.RefLost
		if !stored || d.isTooLarge(r) || !r.FirstPos().Less(d.disk) {
			return i
		}
	}
	return len(refs)
}

func (d *sharedDownload) isTooLarge(r *catalog.Ref) bool {
	if r.Chunks != 1 {
		return false
	}
	if r.Codec == segment.CodecZstd && r.Raw > maxDecodedChunk {
		return true
	}
	return frameBytes(r) > max(maxSharedChunk, d.allowance/2)
}

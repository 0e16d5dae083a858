package streamops

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// Size counts uploaded rows and their stored bytes.
type Size struct {
	Rows  int64 `json:"rows"`
	Bytes int64 `json:"bytes"`
	// Estimated means that Rows includes a prorated part of a ref, or that it may include cleaned rows or holes.
	Estimated bool `json:"estimated,omitempty"`
}

// add counts the rows of r from first to last.
func (s *Size) add(r *catalog.Ref, first, last segment.Seq) {
	if r.Kind == catalog.RefLost {
		return
	}
	width := uint64(r.Last - r.First + 1)
	share := float64(last-first+1) / float64(width)
	s.Rows += withoutHoles(r, max(1, int64(math.Round(share*float64(r.Rows)))))
	s.Bytes += int64(math.Ceil(share * float64(r.Stored)))
	s.Estimated = s.Estimated || share < 1 && r.Rows < width || r.Codec.HasGaps()
}

// withoutHoles corrects a count that is derived from r.Rows, which includes every offset of a hole.
// An undelete's holes have a known length. Of any other, the catalog shows only that a row takes at
// least one raw byte. catalog.Sizer counts in the same way.
func withoutHoles(r *catalog.Ref, rows int64) int64 {
	if !r.Codec.HasGaps() {
		return rows
	}
	return min(rows%topic.LossGap, r.Raw)
}

// addPlan counts the live rows of a plan from a position on.
func (s *Size) addPlan(p *catalog.Plan, from segment.Pos) {
	for i := range p.Refs {
		r := &p.Refs[i]
		s.add(r, segment.Later(r.FirstPos(), segment.Later(from, p.LiveIn(r.Epoch))).Seq, r.Last)
	}
}

// Details describes a stream from the catalog alone. Its Size omits erased rows.
type Details struct {
	Size
	// Partial means that the stream has too many refs to count, and Size is a lower bound.
	Partial bool          `json:"partial,omitempty"`
	Shard   segment.Shard `json:"shard"` // in the newest epoch
	// LastWrite is the arrival time of the last uploaded row.
	LastWrite time.Time `json:"last_write,omitzero"`
	// ErasedRows is set only by CountErased.
	ErasedRows uint64 `json:"erased_rows,omitempty"`
	// RulePrefix and RuleAge are the stream's retention rule. RuleAge is 0 if it has none.
	RulePrefix string        `json:"-"`
	RuleAge    time.Duration `json:"-"`
	// RuleIdle means that RuleAge is the time after its last append at which the stream is deleted.
	RuleIdle bool `json:"-"`
}

// Describer caches what the streams of one listing share. It is not safe for concurrent use.
type Describer struct {
	m      *Manager
	sizer  sizer
	rules  catalog.PrefixRules
	idle   idleRules
	epochs []catalog.Topology
	times  map[segment.Chain]*arrivals
}

// NewDescriber starts a listing.
func (m *Manager) NewDescriber() *Describer {
	return &Describer{m: m, sizer: sizer{m: m}, times: map[segment.Chain]*arrivals{}}
}

// DescribePage is how many streams Describe should get at once.
const DescribePage = 1000

// fewRefs is the limit of a page's first plans. Streams that have more refs are planned again, that
// many at a time, so no query returns more than 32,000 refs.
const fewRefs = 32

// Describe returns the details of each stream of a page.
func (d *Describer) Describe(ctx context.Context, streams []catalog.Stream) ([]Details, error) {
	out := make([]Details, len(streams))
	if err := d.load(ctx, streams); err != nil {
		return nil, err
	}
	if len(d.epochs) == 0 {
		return out, nil
	}
	var live []int
	refreshed := map[segment.Chain]bool{}
	for i := range streams {
		s := &streams[i]
		written, err := d.lastWrite(ctx, s, refreshed)
		if err != nil {
			return nil, err
		}
		out[i] = Details{Shard: segment.ShardOf(s.Name, d.epochs[len(d.epochs)-1].Shards), LastWrite: written}
		out[i].RulePrefix, out[i].RuleAge = d.rules.Match(s.Name)
		if idle := d.idle.of(s.Name); idle != 0 {
			out[i].RuleAge, out[i].RuleIdle = idle, true
		}
		if !s.Deleted && s.Last.Epoch != 0 {
			live = append(live, i)
		}
	}
	if err := d.addSizes(ctx, streams, out, live, fewRefs); err != nil {
		return nil, err
	}
	long := slices.DeleteFunc(live, func(i int) bool { return !out[i].Partial })
	for some := range slices.Chunk(long, fewRefs) {
		if err := d.addSizes(ctx, streams, out, some, batchSize); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// load reads the rules and epochs for the first page, and for one that has a newer epoch.
func (d *Describer) load(ctx context.Context, streams []catalog.Stream) (err error) {
	inUnknownEpoch := func(s catalog.Stream) bool {
		return s.Last.Epoch != 0 && catalog.EpochIn(d.epochs, s.Last.Epoch) == nil
	}
	if len(d.epochs) > 0 && !slices.ContainsFunc(streams, inUnknownEpoch) {
		return nil
	}
	if d.rules, err = d.m.Rules(ctx); err != nil {
		return err
	}
	if d.idle, err = d.m.loadIdleRules(ctx, d.rules); err != nil {
		return err
	}
	d.epochs, err = d.m.cat.Topologies(ctx)
	return err
}

// addSizes counts up to limit refs of the streams with the given indexes. One that was forgotten
// since it was listed has no rows.
func (d *Describer) addSizes(ctx context.Context, streams []catalog.Stream, out []Details, indexes []int, limit int) error {
	requests := make([]catalog.PlanRequest, len(indexes))
	for n, i := range indexes {
		requests[n] = catalog.PlanRequest{Stream: streams[i].Name, Limit: limit}
	}
	plans, err := streambatch.PlanStreams(ctx, d.m.cat, requests)
	if err != nil {
		return err
	}
	for n, i := range indexes {
		out[i].Size, out[i].Partial = Size{}, plans[n].More
		if err := d.sizer.addPlan(ctx, &out[i].Size, &plans[n]); err != nil {
			return err
		}
	}
	return nil
}

// lastWrite looks for a chain's new slots once per page, because those include every row that the page shows.
func (d *Describer) lastWrite(ctx context.Context, s *catalog.Stream, refreshed map[segment.Chain]bool) (_ time.Time, err error) {
	epoch := catalog.EpochIn(d.epochs, s.Last.Epoch)
	if epoch == nil {
		return time.Time{}, nil
	}
	c := segment.Chain{Epoch: epoch.Epoch, Shard: segment.ShardOf(s.Name, epoch.Shards)}
	times := d.times[c]
	if times == nil {
		if times, err = d.m.storedArrivals(ctx, c); err != nil {
			return time.Time{}, err
		}
		d.times[c] = times
	}
	if times.timeOf(s.Last.Seq).IsZero() && !refreshed[c] {
		refreshed[c] = true
		err = d.m.addNewSlots(ctx, c, times)
	}
	return times.timeOf(s.Last.Seq), err
}

// CountErased returns how many of a stream's rows were erased, or 0 if it cannot tell. Call it after Describe.
func (d *Describer) CountErased(ctx context.Context, stream string) uint64 {
	rows, _ := d.m.erasures.CountOf(ctx, d.epochs, stream)
	return rows
}

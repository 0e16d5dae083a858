package streamops

import (
	"context"
	"math"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Size counts uploaded rows and their stored bytes.
type Size struct {
	Rows  int64 `json:"rows"`
	Bytes int64 `json:"bytes"`
	// Estimated means that Rows includes a prorated part of a ref, or cleaned rows.
	Estimated bool `json:"estimated,omitempty"`
}

// add counts the rows of r from first to last.
func (s *Size) add(r *catalog.Ref, first, last segment.Seq) {
	if r.Kind == catalog.RefLost {
		return
	}
	width := uint64(r.Last - r.First + 1)
	share := float64(last-first+1) / float64(width)
	s.Rows += max(1, int64(math.Round(share*float64(r.Rows))))
	s.Bytes += int64(math.Ceil(share * float64(r.Stored)))
	s.Estimated = s.Estimated || share < 1 && r.Rows < width || r.Codec.HasGaps()
}

// addPlan counts the live rows of a plan from a position on.
func (s *Size) addPlan(p *catalog.Plan, from segment.Pos) {
	for i := range p.Refs {
		r := &p.Refs[i]
		s.add(r, later(r.FirstPos(), later(from, p.LiveIn(r.Epoch))).Seq, r.Last)
	}
}

// Details describes a stream from the catalog alone.
type Details struct {
	Size
	// Partial means that the stream has too many refs to count, and Size is a lower bound.
	Partial bool          `json:"partial,omitempty"`
	Shard   segment.Shard `json:"shard"` // in the newest epoch
	// LastWrite is the arrival time of the last uploaded row.
	LastWrite time.Time `json:"last_write,omitzero"`
	// RulePrefix and RuleAge are the stream's retention rule. RuleAge is 0 if it has none.
	RulePrefix string        `json:"-"`
	RuleAge    time.Duration `json:"-"`
}

// Describer caches what the streams of one listing share. It is not safe for concurrent use.
type Describer struct {
	m      *Manager
	rules  catalog.PrefixRules
	epochs []catalog.Topology
	times  map[segment.Chain]*arrivals
}

// NewDescriber starts a listing.
func (m *Manager) NewDescriber() *Describer {
	return &Describer{m: m, times: map[segment.Chain]*arrivals{}}
}

// Describe returns a stream's details.
func (d *Describer) Describe(ctx context.Context, s *catalog.Stream) (out Details, err error) {
	if len(d.epochs) == 0 || s.Last.Epoch != 0 && catalog.EpochIn(d.epochs, s.Last.Epoch) == nil {
		if d.rules, err = d.m.Rules(ctx); err != nil {
			return out, err
		}
		if d.epochs, err = d.m.cat.Topologies(ctx); err != nil || len(d.epochs) == 0 {
			return out, err
		}
	}
	out.Shard = segment.ShardOf(s.Name, d.epochs[len(d.epochs)-1].Shards)
	out.RulePrefix, out.RuleAge = d.rules.Match(s.Name)
	if out.LastWrite, err = d.lastWrite(ctx, s); err != nil || s.Deleted || s.Last.Epoch == 0 {
		return out, err
	}
	plan, err := d.m.cat.Plan(ctx, catalog.PlanRequest{Stream: s.Name, Limit: batchSize})
	out.addPlan(&plan, segment.Pos{})
	out.Partial = plan.More
	return out, err
}

func (d *Describer) lastWrite(ctx context.Context, s *catalog.Stream) (_ time.Time, err error) {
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
	if times.timeOf(s.Last.Seq).IsZero() {
		err = d.m.addNewSlots(ctx, c, times)
	}
	return times.timeOf(s.Last.Seq), err
}

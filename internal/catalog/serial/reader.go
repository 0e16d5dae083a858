package serial

import (
	"context"
	"errors"
	"math"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Stream reads one stream by name.
func (c *Catalog) Stream(ctx context.Context, name string) (catalog.Stream, error) {
	return read(ctx, c, "Stream", func(t tx) (catalog.Stream, error) {
		s, _, err := t.Stream(name)
		return s, err
	})
}

// FindStreams returns those of the named streams that exist.
func (c *Catalog) FindStreams(ctx context.Context, names []string) ([]catalog.Stream, error) {
	return read(ctx, c, "FindStreams", func(t tx) ([]catalog.Stream, error) {
		stored, err := t.StreamsNamed(names)
		if err != nil {
			return nil, err
		}
		found := make([]catalog.Stream, 0, len(stored))
		for _, name := range names {
			if s := stored[name]; s != nil {
				found = append(found, *s)
				delete(stored, name) // a name may be repeated
			}
		}
		return found, nil
	})
}

// Slots pages through a chain's slots by position.
func (c *Catalog) Slots(ctx context.Context, chain segment.Chain, from segment.ID, limit int) ([]catalog.SlotRow, error) {
	return read(ctx, c, "Slots", func(t tx) ([]catalog.SlotRow, error) {
		return t.Slots(chain, from, math.MaxInt64, catalog.PageSize(limit))
	})
}

// ChainRefs pages through a chain's refs by their last rows.
func (c *Catalog) ChainRefs(ctx context.Context, chain segment.Chain, from segment.Seq, limit int) ([]catalog.Ref, error) {
	return read(ctx, c, "ChainRefs", func(t tx) ([]catalog.Ref, error) {
		return t.ChainRefs(chain, from, math.MaxInt64, catalog.PageSize(limit))
	})
}

// Plan is the body of catalog.Reader's Plan. The driver runs it, because SQLite caches some plans.
func Plan(rows Rows, r catalog.PlanRequest) (catalog.Plan, error) {
	stream, newestLiveFrom, err := rows.Stream(r.Stream)
	if err != nil {
		return catalog.Plan{}, err
	}
	if r.StreamOnly {
		return catalog.StreamOnlyPlan(stream, newestLiveFrom), nil
	}
	settings, err := rows.Settings()
	if err != nil {
		return catalog.Plan{}, err
	}
	planner, err := catalog.NewPlanner(stream, r, catalog.PageSize(r.Limit), func(e segment.Epoch) (segment.Pos, error) {
		if e == stream.Last.Epoch {
			return newestLiveFrom, nil
		}
		return liveFromInEpoch(rows, stream, e)
	})
	if err != nil {
		return catalog.Plan{}, err
	}
	planner.TTL = settings.PlanTTL(rows.Now())
	var takeErr error
	err = rows.SpanRefs(stream.ID, planner.From, planner.To, func(l *catalog.LiveRef) (full bool) {
		full, takeErr = planner.Take(l)
		return full || takeErr != nil
	})
	if err := errors.Join(err, takeErr); err != nil {
		return catalog.Plan{}, err
	}
	return planner.Done(), nil
}

// liveFromInEpoch returns a stream's effective live_from in the chain that an epoch has for it.
func liveFromInEpoch(rows Rows, s catalog.Stream, e segment.Epoch) (segment.Pos, error) {
	epoch, err := rows.Topology(e)
	if err != nil {
		return segment.Pos{}, err
	}
	if epoch == nil {
		return s.LiveFrom, nil
	}
	chain := segment.Chain{Epoch: e, Shard: segment.ShardOf(s.Name, epoch.Shards)}
	row, err := rows.Chain(chain)
	if errors.Is(err, catalog.ErrNotFound) {
		return s.LiveFrom, nil
	}
	return catalog.EffectiveLiveFrom(s.LiveFrom, chain, row.WatermarkSeq), err
}

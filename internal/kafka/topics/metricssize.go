package topics

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/standby"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// remeasureAfter bounds how long a cleaning goes unnoticed, since it changes neither end of a stream.
const remeasureAfter = 10 * time.Minute

// sizeSample has the bytes of each topic in each log that this writer owned.
type sizeSample map[topicShare]int64

type topicShare struct {
	log      broker.Log
	name, id string
}

// ownedSizes omits the shards that have moved since the sample, because their new owners report them.
func (s *Service) ownedSizes(d *Directory) map[string]int64 {
	sizes, sample := map[string]int64{}, s.sampled.Load()
	if sample == nil {
		return sizes
	}
	current := map[broker.Log]bool{}
	for share, bytes := range *sample {
		if _, known := current[share.log]; !known {
			current[share.log] = share.log.Current(s.running)
		}
		rec := d.ByName[share.name]
		if rec.ID == share.id && !rec.Deleting && current[share.log] {
			sizes[share.name] += bytes
		}
	}
	return sizes
}

// sizeSampler reads the refs of only those partitions that may have changed.
type sizeSampler struct {
	*Service
	known map[string]streamSize
}

type streamSize struct {
	from, last segment.Pos
	measured   time.Time
	bytes      int64
}

func (s *sizeSampler) sample(ctx context.Context, d *Directory) (*sizeSample, error) {
	ctx = witness.WithRegisteredOnly(standby.Unconfirmed(ctx)) // a read would also probe the bucket for newer rows
	shares := map[string]topicShare{}
	for name, rec := range d.ByName {
		for i := int32(0); i < rec.Partitions && !rec.Deleting; i++ {
			stream := s.broker.PrefixCache().Get().Stream(name, i)
			if log := s.broker.StreamLog(stream); log.Exists() {
				shares[stream] = topicShare{log, name, rec.ID}
			}
		}
	}
	sizes := map[string]streamSize{}
	for page := range slices.Chunk(slices.Sorted(maps.Keys(shares)), sizePage) {
		if err := s.measure(ctx, page, sizes); err != nil {
			return nil, err
		}
	}
	s.known = sizes
	sample := sizeSample{}
	for stream, share := range shares {
		sample[share] += sizes[stream].bytes
	}
	return &sample, nil
}

// measure adds those of some streams that have live rows to sizes.
func (s *sizeSampler) measure(ctx context.Context, names []string, sizes map[string]streamSize) error {
	ctx, cancel := context.WithTimeout(ctx, topicsStepTime)
	defer cancel()
	streams, err := s.findStreams(ctx, names)
	if err != nil {
		return err
	}
	var due []catalog.Stream
	for _, st := range streams {
		size := s.known[st.Name]
		if size.from != st.LiveFrom || size.last != st.Last || time.Since(size.measured) >= remeasureAfter {
			size, due = streamSize{from: st.LiveFrom, last: st.Last, measured: time.Now()}, append(due, st)
		}
		sizes[st.Name] = size
	}
	return s.eachRef(ctx, due, func(r *catalog.Ref, first segment.Seq) {
		size := sizes[r.Stream]
		size.bytes += runOf(r, first).sent
		sizes[r.Stream] = size
	})
}

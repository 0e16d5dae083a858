package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

const (
	// sizePoll is how often retention.bytes is applied. A round that deletes costs one journal entry.
	sizePoll = 30 * time.Second
	// sizePage is how many partitions are measured together.
	sizePage = 250
)

// storedRun is a partition's live rows in one object.
type storedRun struct {
	chain    segment.Chain
	first    segment.Seq
	last     segment.Pos
	bytes    int64 // before compression
	sent     int64 // what retention.bytes counts
	stored   int64 // in the bucket
	prorated bool  // some of the object's rows are not included, so the sizes may be too high
}

// runOf measures a ref's rows from a seq on. Lost rows have no size.
func runOf(r *catalog.Ref, first segment.Seq) storedRun {
	run := storedRun{chain: r.Chain, first: first, last: r.LastPos(), prorated: first > r.First}
	if r.Kind == catalog.RefLost {
		return run
	}
	live := float64(r.Last-first+1) / float64(r.Last-r.First+1)
	run.bytes = int64(live * float64(rowBytesOf(r)))
	run.stored = max(int64(live*float64(r.Stored)), 1)
	if r.Bytes < r.Raw { // the ref has only some rows of its chunks
		live, run.prorated = live*float64(r.Bytes)/float64(r.Raw), true
	}
	whole := records.Size{Sent: r.SentBytes, Stored: r.Stored}.Counted()
	run.sent = max(int64(live*float64(whole)), 1)
	return run
}

// eachRef visits the refs of each stream in order, through its Last. first is the first seq that
// is live and was not visited before. One query reads about catalog.MaxPage refs of all streams.
func (s *Service) eachRef(ctx context.Context, streams []catalog.Stream, visit func(r *catalog.Ref, first segment.Seq)) error {
	var pending []catalog.PlanRequest
	listed := map[string]bool{} // a request can name a partition twice
	for _, st := range streams {
		if !listed[st.Name] {
			listed[st.Name] = true
			pending = append(pending, catalog.PlanRequest{Stream: st.Name, To: st.Last})
		}
	}
	for len(pending) > 0 {
		for i := range pending {
			pending[i].Limit = max(catalog.MaxPage/len(pending), 1)
		}
		plans, err := streambatch.PlanStreams(ctx, s.broker.Catalog(), pending)
		if err != nil {
			return fmt.Errorf("list the objects of stream %q: %w", pending[0].Stream, err)
		}
		var more []catalog.PlanRequest
		for i, page := range pending {
			for _, r := range plans[i].Refs {
				first := r.First
				for _, from := range []segment.Pos{page.From, plans[i].LiveIn(r.Epoch)} {
					if from.Epoch == r.Epoch {
						first = max(first, from.Seq)
					}
				}
				visit(&r, first)
				page.From = r.LastPos().Next()
			}
			if plans[i].More {
				more = append(more, page)
			}
		}
		pending = more
	}
	return nil
}

// storedRuns lists each stream's published rows in order.
func (s *Service) storedRuns(ctx context.Context, streams []catalog.Stream) (map[string][]storedRun, error) {
	runs := map[string][]storedRun{}
	return runs, s.eachRef(ctx, streams, func(r *catalog.Ref, first segment.Seq) {
		runs[r.Stream] = append(runs[r.Stream], runOf(r, first))
	})
}

// rowBytesOf leaves out the compressed copy that the raw bytes of packed frames include. Where its size
// is unknown, the result is too low.
func rowBytesOf(r *catalog.Ref) int64 {
	switch r.Codec {
	case segment.CodecPacked:
		return max(r.Bytes-r.Stored, r.Bytes/2)
	case segment.CodecPackedZstd:
		return r.Bytes / 2
	case segment.CodecCleaned, segment.CodecCleanedZstd, segment.CodecSparse, segment.CodecGapsZstd: // frame headers can be most of the raw bytes
		return min(r.Bytes, r.Stored)
	default:
		return r.Bytes
	}
}

// sizeCut returns the position before which rows can be deleted while at least limit bytes remain,
// or zero. It keeps the last run, from which a new owner reads the next offset.
func sizeCut(runs []storedRun, limit int64) segment.Pos {
	var kept int64
	for _, run := range slices.Backward(runs) {
		if kept >= max(limit, 1) {
			return run.last.Next()
		}
		if !run.prorated {
			kept += run.sent
		}
	}
	return segment.Pos{}
}

// findStreams omits the streams without live rows.
func (s *Service) findStreams(ctx context.Context, names []string) (all []catalog.Stream, _ error) {
	for page := range slices.Chunk(names, topic.Page) {
		found, err := s.broker.Catalog().FindStreams(ctx, page)
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(found, func(st catalog.Stream) bool { return st.Last.Less(st.LiveFrom) })...)
	}
	return all, nil
}

// PartitionSize is the bytes of a partition's published records, as retention.bytes counts them.
type PartitionSize struct {
	Partition
	Bytes int64
}

// Sizes measures, in order, the wanted partitions that this writer leads and the caller may view.
// If shards is set, it selects shards of the session's epoch instead, whoever owns them.
func (s *Session) Sizes(ctx context.Context, shards func(segment.Shard) bool, wanted func(Partition) bool) ([]PartitionSize, error) {
	if shards == nil {
		return s.sizes(ctx, func(p Partition, stream string) bool { return wanted(p) && s.broker.StreamLog(stream).Exists() })
	}
	return s.sizes(ctx, func(p Partition, stream string) bool { return wanted(p) && shards(s.caller.ChainOf(stream).Shard) })
}

func (s *Session) sizes(ctx context.Context, wanted func(p Partition, stream string) bool) (out []PartitionSize, _ error) {
	grant, err := s.caller.Grant(toMeasure)
	if err != nil {
		return nil, err
	}
	d, err := s.Directory(ctx)
	if err != nil {
		return nil, err
	}
	index, prefix := map[string]int{}, s.broker.PrefixCache().Get()
	for _, name := range slices.Sorted(maps.Keys(d.ByName)) {
		for p, rec := (Partition{Topic: name}), d.ByName[name]; !rec.Deleting && p.Index < rec.Partitions; p.Index++ {
			if stream := prefix.Stream(name, p.Index); wanted(p, stream) && grant.Allows(broker.OnPartition(name, stream)) {
				index[stream] = len(out)
				out = append(out, PartitionSize{Partition: p})
			}
		}
	}
	streams, err := s.findStreams(ctx, slices.Sorted(maps.Keys(index)))
	for page := range slices.Chunk(streams, sizePage) {
		measured, err := s.storedRuns(ctx, page)
		if err != nil {
			return out, err
		}
		for stream, runs := range measured {
			for _, run := range runs {
				out[index[stream]].Bytes += run.sent
			}
		}
	}
	return out, err
}

// sizeRetention applies retention.bytes. It needs only the catalog, so a writer also covers the
// shards that have no leader.
type sizeRetention struct {
	*Service
	round    int
	measured map[string]measurement // by stream
}

// measurement is the state in which a partition was last brought within its limit.
type measurement struct {
	last  segment.Pos
	limit int64
	round int
}

// limited returns this writer's partitions that have a limit, by stream.
func (r *sizeRetention) limited(ctx context.Context) map[string]Definition {
	out, mine, epoch := map[string]Definition{}, map[segment.Chain]bool{}, r.broker.As(broker.Caller{})
	for name, rec := range r.LastDirectory().ByName {
		for i := int32(0); !rec.Deleting && rec.Configs.sizeLimit() >= 0 && i < rec.Partitions; i++ {
			stream := r.broker.PrefixCache().Get().Stream(name, i)
			chain := epoch.ChainOf(stream)
			if _, known := mine[chain]; !known {
				_, err := r.LeaderOf(ctx, chain)
				mine[chain] = err != nil || r.broker.Owns(chain)
			}
			if mine[chain] {
				out[stream] = rec
			}
		}
	}
	return out
}

// step measures the partitions that have changed, starting with those that have waited longest.
func (r *sizeRetention) step(ctx context.Context) error {
	began, limited := time.Now(), r.limited(ctx)
	maps.DeleteFunc(r.measured, func(stream string, _ measurement) bool { return !limited[stream].exists() })
	due, err := r.findStreams(ctx, slices.Sorted(maps.Keys(limited)))
	if err != nil {
		return err
	}
	due = slices.DeleteFunc(due, func(st catalog.Stream) bool {
		return r.measured[st.Name].last == st.Last && r.measured[st.Name].limit == limited[st.Name].Configs.sizeLimit()
	})
	slices.SortFunc(due, func(a, b catalog.Stream) int {
		return cmp.Or(cmp.Compare(r.measured[a.Name].round, r.measured[b.Name].round), cmp.Compare(a.Name, b.Name))
	})
	r.round++
	var cuts []catalog.StreamCut
	for page := range slices.Chunk(due, sizePage) {
		var runs map[string][]storedRun
		runs, err = r.storedRuns(ctx, page)
		for _, st := range page {
			limit := limited[st.Name].Configs.sizeLimit()
			r.measured[st.Name] = measurement{round: r.round} // due again, unless it needs no cut
			if below := sizeCut(runs[st.Name], limit); below != (segment.Pos{}) {
				cuts = append(cuts, catalog.StreamCut{Name: st.Name, Below: below})
			} else if err == nil {
				r.measured[st.Name] = measurement{st.Last, limit, r.round}
			}
		}
		if err != nil || time.Since(began) >= topicsStepTime/2 {
			break
		}
	}
	return errors.Join(err, r.trim(ctx, cuts, limited))
}

// trim reads the topics again after the cuts were planned, so that none hits a topic that has got
// another limit or was created again.
func (r *sizeRetention) trim(ctx context.Context, cuts []catalog.StreamCut, planned map[string]Definition) error {
	if len(cuts) == 0 {
		return nil
	}
	d, err := r.Directory(ctx)
	if err != nil {
		return err
	}
	cuts = slices.DeleteFunc(cuts, func(c catalog.StreamCut) bool {
		name, _, _ := r.broker.PrefixCache().Get().Parse(c.Name)
		return d.ByName[name].ID != planned[c.Name].ID || d.ByName[name].Configs.sizeLimit() != planned[c.Name].Configs.sizeLimit()
	})
	return r.broker.Parts().Streams.ExpireCuts(ctx, cuts)
}

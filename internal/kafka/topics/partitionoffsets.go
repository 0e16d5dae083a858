package topics

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// describeAtOnce bounds the partitions of a topic whose offsets are looked up in parallel.
const describeAtOnce = 8

// PartitionStatus describes a partition. Start is -1 if its first row cannot be read.
type PartitionStatus struct {
	Stream     string
	Shard      segment.Shard
	Leader     topic.Endpoint // its ID is NoLeader if there is none
	Start, End int64
	// Records is how many offsets in between were used, even by records that were compacted or aborted.
	// It omits erased records, and the gaps of undeletes unless the topic is compacted.
	Records int64
	// SentBytes is as in PartitionSize, and Bytes is before compression. Unpublished means that they, and End, may
	// lack acknowledged records.
	SentBytes, Bytes int64
	Unpublished      bool
	// StoredBytes is the size in the bucket.
	StoredBytes int64
	// No key occurs twice before the offset Cleaned, as of CleanedAt. Both are zero before the first cleaning.
	Cleaned   int64
	CleanedAt time.Time
}

// Partitions describes up to limit partitions of a topic from first on, on any process.
func (s *Session) Partitions(ctx context.Context, name string, first, limit int) ([]PartitionStatus, error) {
	prefix, err := s.authorizeTopic(ctx, name, viewToken)
	if err != nil {
		return nil, err
	}
	rec, err := s.Definition(ctx, name)
	if err = cmp.Or(err, rec.checkLive(name)); err != nil {
		return nil, err
	}
	progress, err := s.cleaningProgress(ctx, rec)
	if err != nil {
		return nil, err
	}
	var streams []string
	for i := first; i < int(rec.Partitions) && len(streams) < limit; i++ {
		streams = append(streams, prefix.Stream(name, int32(i)))
	}
	all, err := s.findEnds(ctx, prefix, streams)
	if err == nil {
		err = s.findStarts(ctx, all)
	}
	if err != nil {
		return nil, err
	}
	out := make([]PartitionStatus, len(all))
	if err := eachExtent(all, func(i int, e *extent) (err error) {
		chain, done := s.caller.ChainOf(e.stream), progress[first+i]
		leader, _ := s.LeaderOf(ctx, chain)
		out[i] = PartitionStatus{Stream: e.stream, Shard: chain.Shard, Leader: leader, Start: e.start, End: e.end.Next, Cleaned: done.Offset, CleanedAt: done.At}
		out[i].Unpublished = e.unconfirmed != nil
		if e.start >= 0 {
			out[i].Records, err = topic.Lag(ctx, s.broker.State(), name, e.start, e.end)
		}
		return err
	}); err != nil {
		return nil, err
	}
	if err := s.addSizes(ctx, prefix.Streams(name), out); err != nil {
		return nil, err
	}
	if rec.Configs.compacts() { // its count is an upper bound, which the sizes say nothing about
		return out, nil
	}
	for i := range out {
		out[i].omitUndeleteGaps()
	}
	return out, nil
}

// omitUndeleteGaps subtracts the offsets that undeletes skipped. The evidence for such gaps is that
// the partition has too few bytes for its offsets, but enough for those that remain.
func (p *PartitionStatus) omitUndeleteGaps() {
	remaining := p.Records % topic.LossGap
	if remaining <= p.Bytes && p.Bytes < p.Records {
		p.Records = remaining
	}
}

func (s *Session) addSizes(ctx context.Context, prefix string, partitions []PartitionStatus) error {
	listed := map[string]*broker.Stream{}
	unasked, err := s.caller.Streams(ctx, broker.StreamQuery{Prefix: prefix, Live: true, Partial: true}, func(st *broker.Stream) error {
		listed[st.Name] = st
		return nil
	})
	var incomplete []broker.Origin
	if err == nil && !s.caller.Forwards() {
		incomplete, err = s.caller.Incomplete(ctx)
	}
	if err != nil {
		return err
	}
	for _, o := range incomplete {
		unasked = append(unasked, o.Chain.Shard)
	}
	for page := range slices.Chunk(partitions, sizePage) {
		var stored []catalog.Stream
		for i, p := range page {
			st := cmp.Or(listed[p.Stream], &broker.Stream{})
			page[i].Unpublished = p.Unpublished || st.Unpublished != (segment.Pos{}) || slices.Contains(unasked, p.Shard)
			if st.Last != (segment.Pos{}) {
				stored = append(stored, st.Stream)
			}
		}
		runs, err := s.storedRuns(ctx, stored)
		if err != nil {
			return err
		}
		for i := range page {
			for _, run := range runs[page[i].Stream] {
				page[i].Bytes += run.bytes
				page[i].SentBytes += run.sent
				page[i].StoredBytes += run.stored
				erased, err := s.broker.Erasures().Of(ctx, run.chain, page[i].Stream)
				if err != nil {
					return err
				}
				page[i].Records = max(page[i].Records-int64(erased.CountIn(run.first, run.last.Seq)), 0)
			}
		}
	}
	return nil
}

func (s *Service) cleaningProgress(ctx context.Context, rec Definition) ([]cleaned.Progress, error) {
	if !rec.Configs.compacts() {
		return make([]cleaned.Progress, rec.Partitions), nil
	}
	keys := make([]string, rec.Partitions)
	for i := range rec.Partitions {
		keys[i] = cleaned.Key(rec.ID, i)
	}
	return cleaned.Load(ctx, s.broker.State(), keys)
}

// PartitionEnd returns the end of the rows that consumers may see, on any process.
func (s *Service) PartitionEnd(ctx context.Context, prefix topic.Prefix, stream string) (topic.End, error) {
	unconfirmed, err := s.broker.UnconfirmedEnds(ctx, []string{stream})
	if err = cmp.Or(err, unconfirmed[stream]); err != nil {
		return topic.End{}, err
	}
	return s.recordedEnd(ctx, prefix, stream)
}

// recordedEnd is PartitionEnd, but misses the slots that another writer has stored and the catalog lacks.
func (s *Service) recordedEnd(ctx context.Context, prefix topic.Prefix, stream string) (topic.End, error) {
	if log := s.broker.StreamLog(stream); log.Exists() {
		if end, err := log.Topics().End(ctx, stream); !chainread.LogStopped(err) {
			return end, err
		}
	}
	end, err := topic.Finder{Catalog: s.broker.Catalog(), Classes: s.broker.Parts().Classes, Prefix: prefix}.End(ctx, stream)
	if err != nil || !s.broker.Mirrors() {
		return end, err
	}
	from, rows, err := s.broker.Parts().Reader.TailStart(ctx, stream, segment.Pos{}, coldload.Bounds{}, 1)
	if chainread.IsAbsent(err) || err == nil && (rows == 0 || !end.Last.Less(from)) {
		return end, nil
	} else if err != nil {
		return end, err
	}
	for row, err := range s.broker.Parts().Reader.RowsWithin(ctx, stream, from, coldload.Bounds{Limit: 1}) {
		if rec, numbered := topic.FromRow(row.Row); numbered || err != nil {
			return topic.End{Last: row.Pos(), Next: rec.Offset + 1, Skipped: end.Skipped}, err
		}
	}
	return end, nil
}

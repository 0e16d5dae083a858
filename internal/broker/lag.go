package broker

import (
	"context"
	"maps"
	"slices"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// NewMeasurement starts a measurement of lag.
func (b *Broker) NewMeasurement(ctx context.Context, e streamops.Effort) (*streamops.Measurement, error) {
	prefix, err := b.TopicPrefix(ctx)
	return b.streams.NewMeasurement(e, prefix, b.Outcomes()), err
}

// CursorLags is Session.Cursors without a check of rights.
func (b *Broker) CursorLags(ctx context.Context, q streamops.CursorQuery) (_ []streamops.CursorStatus, next string, err error) {
	if !q.CatalogOnly {
		q.Tails = b.current.Load().readTails
	}
	if !q.CatalogOnly && q.CountPrefix == nil {
		q.CountPrefix = b.As(Caller{Forwarding: ForwardDeclined}).countPrefix // it has no token for other writers
	}
	if q.Measurement == nil {
		if q.Measurement, err = b.NewMeasurement(ctx, q.Effort()); err != nil {
			return nil, "", err
		}
	}
	return b.streams.Cursors(ctx, q)
}

// MeasurePartitions measures the lag of groups up to the end of the rows that they can fetch. If that
// cannot be read, a partition's End remains nil.
func (b *Broker) MeasurePartitions(ctx context.Context, x *streamops.Measurement, partitions []*streamops.Backlog) error {
	for _, p := range partitions {
		p.End = b.loadedEnd(ctx, p.Stream)
	}
	if b.Mirrors() {
		if err := b.current.Load().readTails(ctx, slices.DeleteFunc(slices.Clone(partitions), (*streamops.Backlog).CaughtUp)); err != nil {
			return err
		}
	}
	if err := x.FindEnds(ctx, partitions); err != nil {
		return err
	}
	return x.Measure(ctx, slices.DeleteFunc(slices.Clone(partitions), func(p *streamops.Backlog) bool { return p.End == nil }))
}

func (b *Broker) loadedEnd(ctx context.Context, stream string) *topic.End {
	if log := b.StreamLog(stream); log.Exists() && log.Topics().Loaded(stream) {
		if end, err := log.Topics().End(ctx, stream); err == nil {
			return &end
		}
	}
	return nil
}

// readTails adds the unpublished rows on this writer's disk, and the mirrored ones of other shards.
func (e *epoch) readTails(ctx context.Context, streams []*streamops.Backlog) error {
	own, others := map[Log][]*streamops.Backlog{}, map[string]*streamops.Backlog{}
	for _, s := range streams {
		if log := e.StreamLog(s.Stream); log.Exists() {
			own[log] = append(own[log], s)
		} else {
			others[s.Stream] = s
		}
	}
	for log, streams := range own {
		row, err := e.catalog.Chain(ctx, log.chain)
		if err != nil {
			return err
		}
		for _, s := range streams {
			s.Tail.Failed = log.readTail(ctx, s, row.NextSeq) != nil
		}
	}
	e.markLocalRowsElsewhere(ctx, others)
	if len(others) == 0 || !e.Mirrors() {
		return nil
	}
	return e.readMirroredTails(ctx, others)
}

// markLocalRowsElsewhere makes the lag of a stream an estimate if another process may have local rows of it,
// or the bucket has rows that the catalog lacks.
func (e *epoch) markLocalRowsElsewhere(ctx context.Context, streams map[string]*streamops.Backlog) {
	chains := map[segment.Chain]bool{}
	for name := range streams {
		chains[e.ChainOf(name)] = true
	}
	origins := e.rows.ChainOrigins(ctx, slices.Collect(maps.Keys(chains)))
	for name, s := range streams {
		origin := origins[e.ChainOf(name)]
		mayHaveLocalRows := !e.rows.NeedsNoOwner(origin) && !chainread.MayBePartition(name) // groups do not fetch those
		s.Tail.Failed = s.Tail.Failed || mayHaveLocalRows || origin.Unconfirmed != nil
	}
}

func (l Log) readTail(ctx context.Context, s *streamops.Backlog, from segment.Seq) error {
	first, next, err := l.Span(ctx)
	if from = max(from, first); err != nil || from >= next {
		return err
	}
	for row, err := range l.disk().Rows(ctx, s.Stream, from, next-1) {
		if err != nil {
			return err
		}
		s.Tail.Add(row.Epoch, row.Row)
	}
	return nil
}

func (e *epoch) readMirroredTails(ctx context.Context, streams map[string]*streamops.Backlog) error {
	chains, err := e.mirroredChains(ctx)
	for _, c := range chains {
		var affected []*streamops.Backlog
		for name, s := range streams {
			if c.Chain.Epoch != e.number || e.ChainOf(name) == c.Chain {
				affected = append(affected, s)
			}
		}
		if affected == nil {
			continue
		}
		for row, err := range e.reader.ScanWithin(ctx, c.Chain, c.Base, coldload.Bounds{}) {
			if err != nil {
				for _, s := range affected {
					s.Tail.Failed = true
				}
			} else if s := streams[row.Stream]; s != nil {
				s.Tail.Add(c.Chain.Epoch, row.Row)
			}
		}
	}
	return err
}

package localtier

import (
	"context"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/segment"
)

// partitionLog implements partitions.Log, which documents its methods. The append lock is sequencer.mu.
type partitionLog struct{ s *shardLog }

func (l partitionLog) Frontier() (unabsorbed segment.Pos, unseen segment.Seq) {
	p := &l.s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	return segment.Pos{Epoch: l.s.chain.Epoch, Seq: p.row.NextSeq}, max(p.row.NextSeq, l.s.mirror.NextLocked())
}

func (l partitionLog) AwaitQueued(ctx context.Context, match func(stream string) bool) error {
	l.s.sequencer.mu.Lock()
	queued := l.s.index.pending.findFunc(match)
	l.s.sequencer.mu.Unlock()
	return awaitClosed(ctx, queued)
}

func (l partitionLog) Unpublished(ctx context.Context) (map[string]segment.Seq, error) {
	return l.s.streamEnds(ctx, 0)
}

func (l partitionLog) Publish(ctx context.Context, stream string) error {
	return l.s.publishPaused(ctx, &streamPause{names: []string{stream}})
}

func (l partitionLog) PublishAll(ctx context.Context, first func()) (segment.Seq, error) {
	s := l.s
	s.sequencer.mu.Lock()
	first()
	s.sequencer.mu.Unlock()
	if err := s.flush(ctx); err != nil {
		return 0, err
	}
	published := s.chainRow().NextSeq
	row, err := s.catalog.Chain(ctx, s.chain)
	if err != nil {
		return 0, err
	}
	end, err := s.condemnedEnd(ctx, &row)
	if err != nil {
		return 0, err
	}
	s.progress.hideBefore(end)
	return published, nil
}

func (l partitionLog) PinAbsorbed(ctx context.Context) (context.Context, error) {
	return l.s.rollback.pinAbsorbed(ctx)
}

func (l partitionLog) ReadLocal(ctx context.Context, stream string, from, to segment.Seq) (rows []segment.Row, _ error) {
	local, err := shardView(l).ReadRows(ctx, stream, from, to, func(row segment.Row) { rows = append(rows, row) })
	if !local {
		return nil, partitions.ErrNotLocal
	}
	return rows, err
}

// lastAppend is a producer's entry, and where it was found.
type lastAppend struct {
	producerwindow.Append                          // with a digest only if the chain is closed
	closed                *producerwindow.Ancestor // nil if the append is in this chain
	pending               *carriedChange           // nil if it is durable
}

func (l partitionLog) find(stream, producer string) (last lastAppend, known bool) {
	last.Producer, known, last.pending = l.s.carried.producer(producer)
	if known {
		return last, true
	}
	last.closed, last.Append = l.s.producers.AncestorOf(stream, producer)
	return last, last.closed != nil
}

func (l partitionLog) entry(last *lastAppend) partitions.Entry {
	at := segment.Pos{Epoch: l.s.chain.Epoch, Seq: last.First}
	if last.closed != nil {
		at.Epoch = last.closed.Chain.Epoch
	}
	return partitions.Entry{At: at, Rows: int(last.Last - last.First + 1), Sequence: last.Sequence}
}

func (l partitionLog) LastAppend(stream, producer string) (partitions.Entry, bool) {
	last, known := l.find(stream, producer)
	if !known {
		return partitions.Entry{}, false
	}
	return l.entry(&last), true
}

func (l partitionLog) AwaitLastAppend(ctx context.Context, stream, producer string) (partitions.Entry, bool, error) {
	last, known := l.find(stream, producer)
	if !known {
		return partitions.Entry{}, false, nil
	}
	if last.pending != nil {
		if _, err := l.s.sequencer.awaitOther(ctx, "the producer's earlier records", last.pending.ticket); err != nil {
			return partitions.Entry{}, false, err
		}
	}
	digest, found, _ := l.s.carried.digest(last.Producer)
	if last.closed != nil {
		digest, found = last.Digest, last.HasDigest()
	}
	entry := l.entry(&last)
	if found {
		entry.Digest = &digest
	}
	return entry, true, nil
}

func (l partitionLog) FollowsSalvaged(producer string, sequence uint64) bool {
	return l.s.salvage.FollowsAlias(salvage.Producer{ID: producer, Sequence: sequence + 1})
}

func (l partitionLog) Term() (_ segment.Term, stopped bool) { return l.s.term, l.s.isStopped() }

func (l partitionLog) ConfirmOwner(ctx context.Context, stream string) error {
	return l.s.confirmOwner(ctx, stream)
}

package localtier

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// partitionLog implements partitions.Log, which documents its methods. The append lock is sequencer.mu.
type partitionLog struct {
	*shardenv.Env
	shard partitionShard

	progress  *progress
	index     *index
	sequencer *sequencer
	mirror    *mirroring.Mirror

	carried *carried
	window  *producers.Window
	salvage *salvage.Guard
}

// partitionShard is what a partitionLog needs from its shard.
type partitionShard interface {
	ChainRow() catalog.ChainRow
	StoppedBy() error
	PinAbsorbed(ctx context.Context) (context.Context, error)
	ReadRows(ctx context.Context, stream string, from, to segment.Seq, visit func(segment.Row)) (local bool, _ error)
	confirmOwner(ctx context.Context, stream string) error
	inOutage() bool
	streamEnds(ctx context.Context, from segment.Seq) (map[string]segment.Seq, error)
	condemnedEnd(ctx context.Context, row *catalog.ChainRow) (segment.Seq, error)
	publishPaused(ctx context.Context, p *streamPause) error
	flush(ctx context.Context) error
}

func (l *partitionLog) Frontier() (unabsorbed segment.Pos, unseen segment.Seq) {
	p := l.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	return segment.Pos{Epoch: l.Chain.Epoch, Seq: p.row.NextSeq}, max(p.row.NextSeq, p.storedNext, l.mirror.NextLocked())
}

func (l *partitionLog) AwaitQueued(ctx context.Context, match func(stream string) bool) error {
	l.sequencer.mu.Lock()
	queued := l.index.pending.findFunc(match)
	l.sequencer.mu.Unlock()
	return awaitClosed(ctx, queued)
}

func (l *partitionLog) Unpublished(ctx context.Context) (map[string]segment.Seq, error) {
	return l.shard.streamEnds(ctx, 0)
}

func (l *partitionLog) Publish(ctx context.Context, stream string) error {
	return l.shard.publishPaused(ctx, &streamPause{names: []string{stream}})
}

func (l *partitionLog) PublishAll(ctx context.Context, first func()) (segment.Seq, error) {
	l.sequencer.mu.Lock()
	first()
	l.sequencer.mu.Unlock()
	if err := l.shard.flush(ctx); err != nil {
		return 0, err
	}
	published := l.shard.ChainRow().NextSeq
	row, err := l.Catalog.Chain(ctx, l.Chain)
	if err != nil {
		return 0, err
	}
	end, err := l.shard.condemnedEnd(ctx, &row)
	if err != nil {
		return 0, err
	}
	l.progress.hideBefore(end)
	return published, nil
}

func (l *partitionLog) PinAbsorbed(ctx context.Context) (context.Context, error) {
	return l.shard.PinAbsorbed(ctx)
}

func (l *partitionLog) ReadLocal(ctx context.Context, stream string, from, to segment.Seq) (rows []segment.Row, _ error) {
	local, err := l.shard.ReadRows(ctx, stream, from, to, func(row segment.Row) { rows = append(rows, row) })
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

func (l *partitionLog) find(stream, producer string) (last lastAppend, known bool) {
	last.Producer, known, last.pending = l.carried.producer(producer)
	if known {
		return last, true
	}
	last.closed, last.Append = l.window.AncestorOf(stream, producer)
	return last, last.closed != nil
}

func (l *partitionLog) entry(last *lastAppend) partitions.Entry {
	at := segment.Pos{Epoch: l.Chain.Epoch, Seq: last.First}
	if last.closed != nil {
		at.Epoch = last.closed.Chain.Epoch
	}
	return partitions.Entry{At: at, Rows: int(last.Last - last.First + 1), Sequence: last.Sequence}
}

func (l *partitionLog) LastAppend(stream, producer string) (partitions.Entry, bool) {
	last, known := l.find(stream, producer)
	if !known {
		return partitions.Entry{}, false
	}
	return l.entry(&last), true
}

func (l *partitionLog) AwaitLastAppend(ctx context.Context, stream, producer string) (partitions.Entry, bool, error) {
	last, known := l.find(stream, producer)
	if !known {
		return partitions.Entry{}, false, nil
	}
	if last.pending != nil {
		if _, err := l.sequencer.awaitOther(ctx, "the producer's earlier records", last.pending.ticket); err != nil {
			return partitions.Entry{}, false, err
		}
	}
	digest, found, _ := l.carried.digest(last.Producer)
	if last.closed != nil {
		digest, found = last.Digest, last.HasDigest()
	}
	entry := l.entry(&last)
	if found {
		entry.Digest = &digest
	}
	return entry, true, nil
}

func (l *partitionLog) FollowsSalvaged(producer string, sequence uint64) bool {
	return l.salvage.FollowsAlias(salvage.Producer{ID: producer, Sequence: sequence + 1})
}

func (l *partitionLog) Term() (_ segment.Term, stopped bool) {
	return l.Env.Term(), l.shard.StoppedBy() != nil
}

func (l *partitionLog) InOutage() bool { return l.shard.inOutage() }

func (l *partitionLog) ConfirmOwner(ctx context.Context, stream string) error {
	return l.shard.confirmOwner(ctx, stream)
}

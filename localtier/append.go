package localtier

import (
	"cmp"
	"context"
	"errors"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/localtier/internal/ackrecord"
	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// appendPipeline takes the appends of one shard from the Writer to the log. Its steps are:
//
//	route        Writer.beginAppend    finds the shard, and delays its handover until endAppend
//	classify     classify              decides whether the stream is a Kafka partition
//	deduplicate  retryChecker          answers a retry with its original result
//	admit        admission             checks the lease and the limits, sets times, and cuts frames
//	enqueue      readCondition         reads the stream's end, if the append has a condition
//	             enqueueLocked         confirms the steps above, and hands the frames to the log
//	commit       durability            waits for the fsync, which concurrent appends share
//	acknowledge  durability            waits for the mirror or the bucket, as the append asks
//
// Every row reaches the log through enqueueLocked. The callers differ only in how they drive the steps:
//
//	run          one append; salvage sends such appends, with conditions for salvage.Guard
//	sharedWrite  many streams of AppendMany, which share one admission, one lock and one fsync
//	batchPlacer  a Kafka batch, which follows Kafka's rules for retries, and is acknowledged in the background
//	importJob    records with their own offsets, which are enqueued in turns and have no retries
//
// # Locks
//
// Of these steps, only enqueueLocked runs under the append lock, sequencer.mu. There the log assigns seqs, and the
// index, the producer table and the partition's offsets learn of each frame in the log's order. Each of them, and
// the log, has a lock that is taken after it. The sequencer also holds it while it recovers from a refused write.
// It is not held while waiting for the catalog, the bucket or the append's fsync.
//
// The earlier steps may wait for the catalog and the bucket, so their findings can be outdated by the time the
// lock is held. Before it writes anything, enqueueLocked confirms those that another append or a delete can
// change. If one no longer holds, its error names the step from which the append starts again:
//
//	errNewPrefix, partitions.ErrReclassify  classify, in run
//	errRecheck                              deduplicate, in appendOnce
//	condition.ErrMoved                      enqueue, once the stream's queued frames are written
//	errPaused                               enqueue, once the delete that paused the stream has ended
//	partitions.ErrNotLoaded                 enqueue, once the partition's next offset is loaded
//
// # Crashes
//
// Before the append is enqueued, it has stored no rows. The route step durably marks a shard before its first
// local acknowledgement, so that a new owner can report rows that were left on this disk.
//
// Between enqueue and commit, any prefix of the frames may survive. A producer's rows are one frame, which is
// written with its name, sequence and digest. So recovery restores the rows and their entry in the producer table
// together, and a retry finds both or neither. If the disk refuses the write instead, the sequencer takes back
// the seqs, sequences and offsets of the lost frames before it assigns any more.
//
// Between commit and acknowledge, the rows survive a restart, but a takeover may leave them in a quarantine.
// The sender has no response yet and may retry. A retry that finds its original waits for its own level of
// acknowledgement, because the original may never have reached it. Salvage recognises rows that were resent.
//
// A writer can also stall after its admission, and lose the chain. So the acknowledge step does not rely on that
// check: a local acknowledgement checks the lease again, and the catalog fences the mirror and the uploads.
type appendPipeline struct {
	*shardenv.Env
	shard appendShard
	cfg   *Config

	admission  *admission
	overdue    *overdueGate
	retries    *retryChecker
	salvage    *salvage.Guard
	conditions *condition.Checker
	pauses     *streamPauses
	topics     *partitions.Topics
	partitions *partitions.Shard
	sequencer  *sequencer
	durability *durability

	index   *index
	visible *visibility
	sealer  *sealing.Sealer
	mirror  *mirroring.Mirror
	acks    *ackrecord.Recorder
}

// appendShard is what the pipeline needs from its shard.
type appendShard interface {
	Refusal() error
	confirmOwner(ctx context.Context, stream string) error
	flush(ctx context.Context) error
}

// run takes one append from the classify step to its result.
func (p *appendPipeline) run(ctx context.Context, q *request) (_ Result, err error) {
	if q.salvage, err = p.salvage.Parse(q.Producer.ID, q.IfLast); err != nil {
		return Result{}, err
	}
	q.IfLast = q.salvage.IfLast
	for {
		res, err := p.classifyAndAppend(ctx, *q)
		if err == nil {
			return res, nil
		}
		classChanged := errors.Is(err, errNewPrefix) || errors.Is(err, partitions.ErrReclassify)
		if !classChanged {
			return Result{}, p.confirmRefusal(ctx, q.stream, err)
		}
	}
}

// classifyAndAppend works on a copy, so that another attempt begins with the original request.
func (p *appendPipeline) classifyAndAppend(ctx context.Context, q request) (Result, error) {
	if err := p.classify(ctx, &q); err != nil {
		return Result{}, err
	}
	if q.Producer.ID == "" {
		return p.store(ctx, &q)
	}
	return p.appendOnce(ctx, &q)
}

// appendOnce stores a producer's rows unless another attempt has. It repeats only after it has lost a race
// with another attempt, or has waited for one that failed.
func (p *appendPipeline) appendOnce(ctx context.Context, q *request) (Result, error) {
	for {
		res, err := p.deduplicateAndStore(ctx, q)
		if err == nil {
			return res, nil
		}
		q.unstamp()
		if !errors.Is(err, errRecheck) {
			return Result{}, err
		}
	}
}

func (p *appendPipeline) deduplicateAndStore(ctx context.Context, q *request) (Result, error) {
	if err := p.retries.awaitWindow(ctx, q.Producer.ID); err != nil {
		return Result{}, err
	}
	if alias, ok := p.salvage.AliasFor(&q.salvage, q.attempt()); ok {
		return p.appendAsAlias(ctx, *q, alias)
	}
	original, err := p.retries.findOriginal(ctx, q)
	if err != nil {
		return Result{}, err
	}
	if original.Last != 0 {
		return original, nil
	}
	if err := p.retries.admitEntry(q.stream, q.Producer.ID); err != nil {
		return Result{}, err
	}
	return p.store(ctx, q)
}

// appendAsAlias appends under the producer that all copies of a salvaged append share.
func (p *appendPipeline) appendAsAlias(ctx context.Context, q request, alias salvage.Producer) (Result, error) {
	q.Producer, q.Keyed, q.Request = Producer(alias), true, ""
	res, err := p.appendOnce(ctx, &q)
	if err != nil {
		return Result{}, err
	}
	p.salvage.NoteAnswered(&q.salvage, alias)
	return res, nil
}

// store takes new rows from the admit step to their result.
func (p *appendPipeline) store(ctx context.Context, q *request) (Result, error) {
	if err := p.overdue.admit(ctx, q); err != nil {
		return Result{}, err
	}
	var one [1][]segment.Row // on the stack, because nearly every append is one frame
	frames, size, err := p.admission.admit(one[:0], q)
	if err != nil {
		return Result{}, err
	}
	q.awaited = p.waitsBriefly(q, size)
	queued, err := p.enqueue(ctx, q, frames, size)
	if err != nil {
		return Result{}, p.durability.partly(ctx, frames, queued, err)
	}
	if q.awaited {
		defer p.WAL().Release()
	}
	res, err := p.awaitResult(ctx, q, &queued)
	if err != nil && hasFailed(queued.ticket) {
		return Result{}, p.durability.partly(ctx, frames, queued, err)
	}
	return res, err
}

// awaitResult waits for the fsync, and then for the acknowledgement, unless that is left to Writer.Confirm.
func (p *appendPipeline) awaitResult(ctx context.Context, q *request, queued *queuedFrames) (Result, error) {
	end, err := p.durability.awaitCommit(ctx, queued.ticket, queued.first, queued.last)
	if err != nil {
		return Result{}, err
	}
	res := resultIn(p.Env, queued.first, queued.last)
	if q.pending() {
		res.Pending = true
		return res, nil
	}
	p.durability.noteCaller(q.Ack, end.Segment, len(q.rows))
	if err := p.acknowledge(ctx, end, queued.last, q.Ack); err != nil {
		return Result{}, err
	}
	return res, nil
}

// Appends above smallAppendBytes gain more from overlapping with each other than from sharing a sync.
const smallAppendBytes = 8 << 10

// waitsBriefly reports whether an append is small and has no producer, and its caller waits only for
// the disk and the mirror.
func (p *appendPipeline) waitsBriefly(q *request, size int64) bool {
	if q.Producer.ID != "" {
		return false
	}
	forUpload := p.durability.waitOf(q.Ack) == sealing.ForUpload
	hasOwnPace := q.partition != nil || p.cfg.WAL.BatchWindow > 0
	return size <= smallAppendBytes && !forUpload && !hasOwnPace
}

// acknowledge is the last step for rows that writeRows has queued, and that are durable up to end.
func (p *appendPipeline) acknowledge(ctx context.Context, end wal.Offset, last segment.Seq, ack Ack) error {
	if err := p.durability.acknowledge(ctx, end, last, ack); err != nil {
		return err
	}
	p.overdue.finished(ack, last)
	return nil
}

// confirmRefusal returns an append's error once its sender can act on it.
func (p *appendPipeline) confirmRefusal(ctx context.Context, stream string, err error) error {
	switch {
	case errors.Is(err, salvage.ErrResent):
		return cmp.Or(p.shard.flush(ctx), err)
	case errors.Is(err, ErrSequence):
		// Clients take it as final, and a replaced owner has not seen the producer's later appends.
		return cmp.Or(p.shard.confirmOwner(ctx, stream), err)
	}
	return err
}

// resultIn is the result of rows in a shard's current term.
func resultIn(env *shardenv.Env, first, last segment.Seq) Result {
	return Result{Epoch: env.Chain.Epoch, Shard: env.Chain.Shard, Term: env.Term(), First: first, Last: last}
}

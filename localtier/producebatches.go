package localtier

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/namespace"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/storage/slotread"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// An idempotent Kafka producer has one entry per partition in the shard's producer table. The entry
// has its last batch. Earlier ones are found through the links in their first rows, on whichever
// process owns the shard by then.

const (
	batchProducerMark = "~p"
	// retriedBatches is how many batches a Kafka producer may have in flight.
	retriedBatches = 5
	// sequenceMask wraps a record's sequence, which is the low part of the table's. The epoch is above it.
	sequenceMask = math.MaxInt32
	epochShift   = 32
)

// batchProducerName is short, because segments repeat the whole table.
func batchProducerName(namespace string, id int64, stream string) string {
	sum := sha256.Sum256(append(binary.LittleEndian.AppendUint64(nil, uint64(id)), stream...))
	return namespace + batchProducerMark + base64.RawURLEncoding.EncodeToString(sum[:12])
}

func isBatchProducer(stored string) bool {
	_, name := namespace.Split(stored)
	return strings.HasPrefix(name, batchProducerMark)
}

// sequenceAfter is the table's sequence for a batch: the epoch, and the sequence of the next record.
func sequenceAfter(p *topic.Producer, records int) uint64 {
	return uint64(p.Epoch)<<epochShift | (uint64(p.Sequence)+uint64(records))&sequenceMask
}

// notAfter reports whether a producer used sequence a no later than b.
func notAfter(producer string, a, b uint64) bool {
	if isBatchProducer(producer) && a>>epochShift == b>>epochShift {
		return (b-a)&sequenceMask <= sequenceMask/2
	}
	return a <= b
}

// lastBatch is a producer's entry.
type lastBatch struct {
	segment.Producer
	closed  *closedProducers // nil if the batch is in this chain
	pending *carriedChange   // nil if it is durable
	at      segment.Pos      // of its first row
}

func (b *lastBatch) epoch() uint64 { return b.Sequence >> epochShift }

func (b *lastBatch) next() int32 { return int32(b.Sequence & sequenceMask) }

func (s *shardLog) lastBatchOf(q *request) (b lastBatch, known bool) {
	if b.Producer, known, b.pending = s.carried.producer(q.Producer.ID); known {
		b.at = segment.Pos{Epoch: s.chain.Epoch, Seq: b.First}
	} else if b.closed, b.Producer = s.ancestorOf(q); b.closed != nil {
		b.at, known = segment.Pos{Epoch: b.closed.chain.Epoch, Seq: b.First}, true
	}
	return b, known
}

// nextBatch reports whether a batch is to be appended, and which one it follows. The result holds
// only while the number lock is held.
func (s *shardLog) nextBatch(q *request) (previous segment.Pos, next bool) {
	p := q.partition.producer
	if p == nil {
		return previous, true
	}
	switch last, known := s.lastBatchOf(q); {
	case !known:
		return previous, true
	case s.batchFollowsAlias(q, last.Sequence):
		return last.at, true
	case uint64(p.Epoch) == last.epoch():
		return last.at, p.Sequence == last.next()
	default:
		return previous, uint64(p.Epoch) > last.epoch() && p.Sequence == 0
	}
}

// takeSequence is the check of a producer's sequence under the number lock. It links a batch to the one before.
func (s *shardLog) takeSequence(q *request) bool {
	if q.partition == nil || q.partition.producer == nil {
		return s.nextOf(q.Producer)
	}
	previous, next := s.nextBatch(q)
	if next {
		topic.SetPrevious(q.rows[0].Txn, previous)
	}
	return next
}

// matches03 compares with a digest of release 0.3.0, which covers the unnumbered rows and their times.
func (q *request) matches03(d segment.RowsDigest) bool {
	rows := slices.Clone(q.rows)
	topic.SetPrevious(rows[0].Txn, segment.Pos{})
	for i := range rows {
		if topic.SetOffset(rows[i].Txn, 0); rows[i].Time == topic.NoTimestamp {
			rows[i].Time = d.Assigned
		}
	}
	return segment.SumRows(q.stream, rows) == d.Sum
}

// batchAgain responds to a batch that is not the next one. errTaken means that it may be by now.
func (s *shardLog) batchAgain(ctx context.Context, q *request) (placement, error) {
	last, known := s.lastBatchOf(q)
	if err := s.awaitBatch(ctx, &last); err != nil {
		return placement{}, err
	}
	p := q.partition.producer
	if _, next := s.nextBatch(q); next || !known {
		return placement{}, errTaken
	}
	if uint64(p.Epoch) < last.epoch() {
		return placement{}, cmp.Or(s.confirmOwner(ctx, q.stream), fmt.Errorf("%w: it sent epoch %d after epoch %d", topic.ErrProducerEpoch, p.Epoch, last.epoch()))
	}
	found, err := s.findBatch(ctx, q, &last)
	if err != nil {
		return placement{}, fmt.Errorf("read the producer's earlier records to verify a retry: %w", err)
	}
	if found.at == (segment.Pos{}) {
		// A replaced owner has not seen the producer's later batches.
		return placement{}, cmp.Or(s.confirmOwner(ctx, q.stream), fmt.Errorf("%w: sequence %d of epoch %d is not a retry of the same records, and the next is sequence %d of epoch %d",
			topic.ErrSequence, p.Sequence, p.Epoch, last.next(), last.epoch()))
	}
	return s.repeatedBatch(q, found), nil
}

// awaitBatch returns once a batch can no longer be taken back, or errTaken if it was.
func (s *shardLog) awaitBatch(ctx context.Context, b *lastBatch) error {
	if b.pending == nil {
		return nil
	}
	if _, err := b.pending.ticket.Wait(ctx); err != nil && (!writeFailed(b.pending.ticket, err) || errors.Is(err, wal.ErrPoisoned)) {
		return s.notDurable("the producer's earlier records", b.pending.ticket, err)
	} else if err != nil {
		return errTaken
	}
	return nil
}

// repeatedBatch acknowledges the retry of a stored batch.
func (s *shardLog) repeatedBatch(q *request, found storedBatch) placement {
	at := found.at
	s.repeated(q, Result{})
	rows := segment.Producer{First: at.Seq, Last: at.Seq + segment.Seq(len(q.rows)) - 1}
	ack := q.Ack
	return placement{offset: found.offset, time: found.time, wait: func(ctx context.Context) error {
		if at.Epoch != s.chain.Epoch || found.offset < 0 { // only published rows can be deleted
			return nil
		}
		return uncertain(s.acknowledge(ctx, wal.Offset{Segment: s.segmentOf(rows)}, rows.Last, ack))
	}}
}

// storedBatch is where a batch starts, and its latest time. The zero value is none.
type storedBatch struct {
	at           segment.Pos
	offset, time int64
}

// findBatch returns the batch that q repeats. Some clients give each attempt new timestamps.
func (s *shardLog) findBatch(ctx context.Context, q *request, last *lastBatch) (storedBatch, error) {
	p := q.partition.producer
	if behind := (last.next() - p.Sequence) & sequenceMask; uint64(p.Epoch) != last.epoch() || len(q.rows) == 0 || behind > sequenceMask/2 {
		return storedBatch{}, nil
	}
	at, next := last.at, last.next() // a batch, and the sequence after it
	for passed := 0; passed < retriedBatches && at != (segment.Pos{}); {
		first, err := s.readRows(ctx, q.stream, at, 1)
		if err != nil {
			return storedBatch{}, err
		}
		if len(first) == 0 {
			return s.findDeletedBatch(ctx, q, last, at, next)
		}
		link, _ := topic.LinkOf(first[0].Txn)
		if link.Sequence != p.Sequence {
			if at, next = link.Previous, link.Sequence; !link.Continues {
				passed++
			}
			continue
		}
		if int(link.Records) != len(q.rows) {
			break
		}
		stored, err := s.readRows(ctx, q.stream, at, len(q.rows))
		if err == nil && len(stored) < len(q.rows) {
			return s.findDeletedBatch(ctx, q, last, at, next)
		}
		if err != nil || !sameRecords(q.rows, stored) {
			return storedBatch{}, err
		}
		r, _ := topic.FromRow(stored[0])
		latest := slices.MaxFunc(stored, func(a, b segment.Row) int { return cmp.Compare(a.Time, b.Time) })
		return storedBatch{at, r.Offset, latest.Time}, nil
	}
	return storedBatch{}, nil
}

// findDeletedBatch continues findBatch at a batch that cannot be read and ends before the sequence
// next. The last batch still has its digest. Earlier ones are recognised by their sequences, as in
// Kafka, if their rows are deleted or cleaned, but not if they are lost.
func (s *shardLog) findDeletedBatch(ctx context.Context, q *request, last *lastBatch, at segment.Pos, next int32) (storedBatch, error) {
	if at == last.at {
		d, found, _ := s.carried.digest(last.Producer)
		if last.closed != nil {
			d, found = last.closed.table.Digest(last.Producer)
		}
		if found && q.Producer.Sequence == last.Sequence && (d.Sum == q.partition.digest.Sum || q.matches03(d)) {
			return storedBatch{at, -1, topic.NoTimestamp}, nil
		}
		next -= int32(last.Last - last.First + 1)
	}
	if (uint64(next)-q.Producer.Sequence)&sequenceMask > sequenceMask/2 {
		return storedBatch{}, nil
	}
	cat, err := catalogWith[planner](ctx, s.catalog, "Plan")
	if err != nil {
		return storedBatch{}, err
	}
	plan, err := cat.Plan(ctx, catalog.PlanRequest{Stream: q.stream, From: at, To: segment.Pos{Epoch: at.Epoch, Seq: at.Seq + segment.Seq(len(q.rows)) - 1}, Limit: catalog.MaxPage})
	// The rows of an open transaction are not cleaned, so such a gap is from another one.
	cleaned := q.partition.transaction == 0 && slices.ContainsFunc(plan.Refs, func(r catalog.Ref) bool { return r.Codec.HasGaps() }) &&
		!slices.ContainsFunc(plan.Refs, func(r catalog.Ref) bool { return r.Kind == catalog.RefLost })
	if errors.Is(err, catalog.ErrNotFound) || err == nil && !plan.Dead(at) && !cleaned {
		return storedBatch{}, nil
	}
	return storedBatch{at, -1, topic.NoTimestamp}, err
}

func sameRecords(sent, stored []segment.Row) bool {
	if len(sent) != len(stored) {
		return false
	}
	for i := range sent {
		a, _ := topic.FromRow(sent[i])
		b, _ := topic.FromRow(stored[i])
		if !a.SameContent(&b) {
			return false
		}
	}
	return true
}

// readRows returns n consecutive rows of a stream from the disk or the bucket, or fewer if some
// are deleted, cleaned or lost.
func (s *shardLog) readRows(ctx context.Context, stream string, from segment.Pos, n int) (rows []segment.Row, _ error) {
	to := segment.Pos{Epoch: from.Epoch, Seq: from.Seq + segment.Seq(n) - 1}
	if from.Epoch == s.chain.Epoch {
		err := s.read(ctx, stream, from.Seq, to.Seq, func(_ string, row segment.Row) bool {
			rows = append(rows, row)
			return true
		})
		if _, gone := errors.AsType[*NotLocalError](err); !gone {
			return rows, err
		}
		rows = nil
	}
	cat, err := catalogWith[planner](ctx, s.catalog, "Plan")
	if err != nil {
		return nil, err
	}
	plan, err := cat.Plan(ctx, catalog.PlanRequest{Stream: stream, From: from, To: to, Limit: catalog.MaxPage})
	if errors.Is(err, catalog.ErrNotFound) {
		return nil, nil
	}
	for i := 0; err == nil && i < len(plan.Refs) && plan.Refs[i].Kind != catalog.RefLost; i++ {
		ref := &plan.Refs[i]
		err = slotread.EachRow(ctx, s.classes, ref, max(from.Seq, ref.First), min(to.Seq, ref.Last), func(row segment.Row) bool {
			rows = append(rows, row.Clone())
			return true
		})
	}
	return rows, err
}

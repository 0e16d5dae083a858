package partitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// StoredBatch is the original of a retried batch. The zero value is none.
type StoredBatch struct {
	// At is the position of its first row.
	At segment.Pos
	// Offset and Time are for the response. They are -1 and topic.NoTimestamp if the rows are deleted.
	Offset, Time int64
}

// Found reports whether there is such a batch.
func (b StoredBatch) Found() bool { return b.At != segment.Pos{} }

func deletedBatch(at segment.Pos) StoredBatch {
	return StoredBatch{At: at, Offset: -1, Time: topic.NoTimestamp}
}

// CheckRetry returns the producer's last durable batch, for a batch for which IsNext was false. It can fail with
// topic.ErrSequence, topic.ErrProducerEpoch or ErrRecheck. Otherwise the batch is not to be appended.
func (s *Shard) CheckRetry(ctx context.Context, a *Append) (Entry, error) {
	last, known, err := s.log.AwaitLastAppend(ctx, a.Stream, a.ProducerName)
	if err != nil {
		return Entry{}, err
	}
	if !known && s.overtakesRefused(a) {
		return Entry{}, s.refuse(ctx, a, fmt.Errorf("%w: %w, because the disk refused it; send that one again first", topic.ErrSequence, topic.ErrSequenceGap))
	}
	if s.IsNext(a) || !known {
		return Entry{}, ErrRecheck
	}
	p := a.producer
	if uint64(p.Epoch) < last.producerEpoch() {
		return Entry{}, s.refuse(ctx, a, fmt.Errorf("%w: it sent epoch %d after epoch %d", topic.ErrProducerEpoch, p.Epoch, last.producerEpoch()))
	}
	return last, nil
}

// FindRetry returns the original of a batch that has passed CheckRetry, or fails with topic.ErrSequence.
// It changes nothing, so later batches need not wait for it.
func (s *Shard) FindRetry(ctx context.Context, a *Append, last Entry) (StoredBatch, error) {
	p := a.producer
	ahead := (last.nextSequence()-p.Sequence)&sequenceMask > sequenceMask/2
	if ahead || uint64(p.Epoch) != last.producerEpoch() { // CheckRetry has refused older epochs
		return StoredBatch{}, s.refuse(ctx, a, fmt.Errorf("%w: %w: this is sequence %d of epoch %d, and the next is sequence %d of epoch %d",
			topic.ErrSequence, topic.ErrSequenceGap, p.Sequence, p.Epoch, last.nextSequence(), last.producerEpoch()))
	}
	original, err := s.findBatch(ctx, a, &last)
	if err != nil {
		return StoredBatch{}, fmt.Errorf("read the producer's earlier records to verify a retry: %w", err)
	}
	if !original.Found() {
		return StoredBatch{}, s.refuse(ctx, a, fmt.Errorf("%w: sequence %d of epoch %d is not a retry of the same records, and the next is sequence %d of epoch %d",
			topic.ErrSequence, p.Sequence, p.Epoch, last.nextSequence(), last.producerEpoch()))
	}
	return original, nil
}

// refuse returns reason only on the current owner. A replaced one has not seen the producer's later batches.
func (s *Shard) refuse(ctx context.Context, a *Append, reason error) error {
	ctx, cancel := topic.UntilOutage(ctx, s.log.InOutage)
	defer cancel()
	// The outage may go unnoticed, because this batch holds up the appends that would show it.
	ctx, stop := context.WithTimeout(ctx, s.opts.extend(queryTimeout))
	defer stop()
	return cmp.Or(s.log.ConfirmOwner(ctx, a.Stream), reason)
}

// FindSalvaged returns the batch that salvage has stored under the producer name alias, if any.
// It can fail with ErrRecheck.
func (s *Shard) FindSalvaged(ctx context.Context, stream, alias string) (StoredBatch, error) {
	stored, known, err := s.log.AwaitLastAppend(ctx, stream, alias)
	if err != nil || !known {
		return StoredBatch{}, err
	}
	rows, err := s.readRows(ctx, stream, stored.At, 1)
	if err != nil {
		return StoredBatch{}, fmt.Errorf("read the salvaged records that a producer retries: %w", err)
	}
	if len(rows) == 0 {
		return deletedBatch(stored.At), nil
	}
	first, _ := topic.FromRow(rows[0])
	return StoredBatch{stored.At, first.Offset, first.Time}, nil
}

// findBatch returns the batch that a repeats. Some clients give each attempt new timestamps.
func (s *Shard) findBatch(ctx context.Context, a *Append, last *Entry) (StoredBatch, error) {
	p := a.producer
	if len(a.Rows) == 0 {
		return StoredBatch{}, nil
	}
	at, next := last.At, last.nextSequence() // a batch, and the sequence after it
	for passed := 0; passed < RetriedBatches && at != (segment.Pos{}); {
		first, err := s.readRows(ctx, a.Stream, at, 1)
		if err != nil {
			return StoredBatch{}, err
		}
		if len(first) == 0 {
			return s.findDeletedBatch(ctx, a, last, at, next)
		}
		link, _ := topic.LinkOf(first[0].Txn)
		if link.Sequence != p.Sequence {
			if at, next = link.Previous, link.Sequence; !link.Continues {
				passed++
			}
			continue
		}
		if int(link.Records) != len(a.Rows) {
			break
		}
		stored := first
		if len(a.Rows) > 1 {
			stored, err = s.readRows(ctx, a.Stream, at, len(a.Rows))
		}
		if err == nil && len(stored) < len(a.Rows) {
			return s.findDeletedBatch(ctx, a, last, at, next)
		}
		if err != nil || !sameRecords(a.Rows, stored) {
			return StoredBatch{}, err
		}
		r, _ := topic.FromRow(stored[0])
		latest := slices.MaxFunc(stored, func(x, y segment.Row) int { return cmp.Compare(x.Time, y.Time) })
		return StoredBatch{at, r.Offset, latest.Time}, nil
	}
	return StoredBatch{}, nil
}

// findDeletedBatch continues findBatch at a batch that cannot be read and ends before the sequence
// next. The last batch still has its digest. Earlier ones are recognised by their sequences, as in
// Kafka, if their rows are deleted, erased or cleaned, but not if they are lost.
func (s *Shard) findDeletedBatch(ctx context.Context, a *Append, last *Entry, at segment.Pos, next int32) (StoredBatch, error) {
	if at == last.At {
		if a.repeats(last) {
			return deletedBatch(at), nil
		}
		next -= int32(last.Rows)
	}
	endsAfterNext := (uint64(next)-a.Sequence)&sequenceMask > sequenceMask/2
	if endsAfterNext {
		return StoredBatch{}, nil
	}
	plan, err := s.planRows(ctx, a.Stream, at, len(a.Rows))
	if errors.Is(err, catalog.ErrNotFound) {
		return StoredBatch{}, nil
	}
	if err != nil {
		return StoredBatch{}, err
	}
	hasGaps := slices.ContainsFunc(plan.Refs, func(r catalog.Ref) bool { return r.Codec.HasGaps() })
	lost := slices.ContainsFunc(plan.Refs, func(r catalog.Ref) bool { return r.Kind == catalog.RefLost })
	wasCleaned := hasGaps && !lost
	// An open transaction's rows can be erased, but not cleaned, so any other gap is from another transaction.
	if wasCleaned && a.transaction != 0 {
		erased, err := erasure.NewCache(s.opts.Catalog).OfRef(ctx, &plan.Refs[0])
		if err != nil {
			return StoredBatch{}, err
		}
		wasCleaned = erased.Overlaps(at.Seq, at.Seq+segment.Seq(len(a.Rows))-1)
	}
	if plan.Dead(at) || wasCleaned {
		return deletedBatch(at), nil
	}
	return StoredBatch{}, nil
}

// repeats reports whether a batch has the sequence and digest of its producer's last one.
func (a *Append) repeats(last *Entry) bool {
	if last.Digest == nil || a.Sequence != last.Sequence {
		return false
	}
	return last.Digest.Sum == a.Digest.Sum || a.matches03(*last.Digest)
}

// matches03 compares with a digest of release 0.3.0, which covers the unnumbered rows and their times.
func (a *Append) matches03(d segment.RowsDigest) bool {
	rows := slices.Clone(a.Rows)
	topic.SetPrevious(rows[0].Txn, segment.Pos{})
	for i := range rows {
		if topic.SetOffset(rows[i].Txn, 0); rows[i].Time == topic.NoTimestamp {
			rows[i].Time = d.Assigned
		}
	}
	return segment.SumRows(a.Stream, rows) == d.Sum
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

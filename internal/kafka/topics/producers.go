package topics

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// ProducerState is what a partition's leader knows about an idempotent or transactional producer.
type ProducerState struct {
	ID    int64
	Epoch int16
	// These describe its last batch, and are -1 if another leader took that. The time is in Unix milliseconds.
	LastSequence int32
	LastTime     int64
	// TransactionStart is the first offset of its open transaction, or -1.
	TransactionStart int64
	// Ended means that one of its transactions in the partition has ended.
	Ended bool

	transaction uint64 // of the last batch
}

// noteProducer follows a batch that was queued. The producer table cannot serve instead, because it stores hashes.
func (p *partition) noteProducer(from topic.Producer, b *topic.Batch, assigned int64) {
	latest := records.Millis(assigned)
	for i := 0; i < len(b.Records) && assigned == topic.NoTimestamp; i++ {
		latest = max(latest, b.Records[i].Timestamp())
	}
	now := ProducerState{
		ID: from.ID, Epoch: from.Epoch, LastSequence: (from.Sequence + int32(len(b.Records)-1)) & math.MaxInt32,
		LastTime: latest, TransactionStart: -1, transaction: b.Transaction,
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := producerIndex(p.producers, from.ID); i >= 0 {
		old := p.producers[i]
		if old.Epoch == now.Epoch && (now.LastSequence-old.LastSequence)&math.MaxInt32 > math.MaxInt32/2 { // a retry
			return
		}
		now.Ended = old.Ended || old.transaction != 0 && old.transaction != b.Transaction
		p.producers = slices.Delete(p.producers, i, i+1)
	} else if len(p.producers) == p.bookmarkLimit {
		p.producers = slices.Delete(p.producers, 0, 1)
	}
	p.producers = append(p.producers, now)
}

func producerIndex(all []ProducerState, id int64) int {
	return slices.IndexFunc(all, func(s ProducerState) bool { return s.ID == id })
}

// Producers returns for each partition, by ID, the producers with rows of an open transaction, and
// the others that this leader has heard from last.
func (s *Session) Producers(ctx context.Context, partitions []Partition) ([][]ProducerState, []error) {
	s = s.preload(ctx, toRead, partitions, lookupTime)
	outcomes := &freshOutcomes{Service: s.Service}
	all, errs, opened := make([][]ProducerState, len(partitions)), make([]error, len(partitions)), make([]*partition, len(partitions))
	for i, p := range partitions {
		var v partitionView
		if opened[i], errs[i] = s.openPartition(ctx, toRead, p); errs[i] == nil {
			v, errs[i] = opened[i].view(ctx)
		} else if errors.Is(errs[i], ErrNoTopic) || broker.IsDenied(errs[i]) {
			errs[i] = cmp.Or(s.broker.PrefixCache().Get().CheckName(p.Topic), errs[i])
		}
		if errs[i] == nil { // so that the searches run in parallel
			_, errs[i] = s.stabilityOf(ctx, opened[i], &v, outcomes)
		}
	}
	for i, open := range opened {
		if errs[i] == nil {
			all[i], errs[i] = outcomes.producersOf(ctx, open)
		}
	}
	return all, errs
}

func (o *freshOutcomes) producersOf(ctx context.Context, p *partition) ([]ProducerState, error) {
	st, err := o.awaitStability(ctx, p)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	all := slices.Clone(p.producers)
	p.mu.Unlock()
	for i, s := range all {
		all[i].Ended = s.Ended || s.transaction != 0 && o.ended(s.transaction)
	}
	for _, b := range slices.Backward(st.open) {
		t := o.transactions.get(txn.Number(b.Transaction))
		switch i := producerIndex(all, t.ProducerID); {
		case !t.Exists():
		case i >= 0:
			all[i].TransactionStart = b.Offset
		default:
			all = append(all, ProducerState{ID: t.ProducerID, Epoch: t.Epoch, LastSequence: -1, LastTime: -1, TransactionStart: b.Offset})
		}
	}
	slices.SortFunc(all, func(a, b ProducerState) int { return cmp.Compare(a.ID, b.ID) })
	return all, nil
}

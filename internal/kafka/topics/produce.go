package topics

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/localtier"
)

// Produce is a batch for one partition.
type Produce struct {
	Topic     string
	TopicID   UUID // if set, the topic must have it
	Partition int32
	topic.Batch
	// WireBytes is the batch's size as it was sent, which the topic's max.message.bytes limits.
	WireBytes int
	// Codec is the compression that it was sent with.
	Codec records.Codec
	// TransactionalID is set for a batch of a transaction, which needs a Producer.
	TransactionalID string
	// Connected is zero, or when the client's connection was accepted.
	Connected time.Time
	// Arrived is zero, or when the request had been read. Its batches then share the query that confirms a refusal.
	Arrived time.Time
}

// Produce enqueues a batch at its partition's leader, after those of earlier calls, and returns
// without waiting for the disk. Under backpressure it blocks until ctx ends, and during a reshard
// until the next epoch is served. It keeps none of the records' bytes.
//
// After an error, nothing was stored. Its kinds are ErrNoTopic, ErrNoTopicID, *RecordError, access.ErrForbidden,
// topic.ErrSequence, topic.ErrProducerEpoch, topic.ErrProducerLimit, localtier.ErrTooLarge, localtier.ErrInvalid,
// txn.ErrFenced, txn.ErrProducerID, txn.ErrState, ErrOldConnection, ErrTransactionalID, topic.ErrImporting,
// localtier.ErrBackpressure, those of chainread.Moved and chainread.LogStopped, and those of the catalog and the bucket.
func (s *Session) Produce(ctx context.Context, p Produce) (topic.Pending, error) {
	grant, err := s.produceGrant(p.TransactionalID)
	if err != nil {
		return nil, err
	}
	if p.TransactionalID == "" {
		return s.produce(ctx, grant, p)
	}
	end := s.Waits().Begin(p.TransactionalID)
	pending, err := s.produce(ctx, grant, p)
	if err != nil {
		end(err)
		return nil, err
	}
	return trackedBatch{pending, end}, nil
}

func (s *Session) produce(ctx context.Context, grant broker.Grant, p Produce) (topic.Pending, error) {
	for {
		open, err := s.openProduced(ctx, &p)
		if err == nil {
			err = s.journalTopics(ctx, open)
		}
		if err == nil && p.Retries {
			err = s.awaitEnd(ctx, open)
		}
		if err != nil {
			return nil, err
		}
		rec, b := open.record.Load(), p.Batch
		if err := rec.Configs.checkRecords(p.Topic, b.Records, time.Now()); err != nil {
			return nil, err
		}
		if b.Packed != nil && !rec.Configs.keepsCompression(b.Packed.Codec) {
			b.Packed = nil
		}
		if !rec.Configs.kafkaWouldRecompress(p.Codec) {
			b.SentBytes = int64(p.WireBytes)
		}
		if p.TransactionalID != "" {
			b.Transaction, err = s.verify(ctx, open, &p)
		} else if p.Producer != nil {
			err = s.checkNoTransaction(ctx, open, p.Producer)
		}
		if err != nil {
			return nil, err
		}
		if b.Closed = &open.closed; b.Producer != nil {
			b.Producer = new(*b.Producer)
			b.Producer.ID ^= topicSalt(rec.ID)
		}
		// Principals share the namespace of unlimited tokens: as in Kafka, a producer outlives a change of its user.
		pending, err := open.enqueue(ctx, namespace.ForPrefixes(grant.StreamLimits()), b)
		if err == nil && p.Producer != nil {
			open.noteProducer(*p.Producer, &b, pending.Time())
		}
		if !open.needsReopening(ctx, err) {
			return pending, err
		}
	}
}

// needsReopening reports whether an append failed only because the topic or the epoch has changed.
func (p *partition) needsReopening(ctx context.Context, err error) bool {
	replaced := err != nil && ctx.Err() == nil && p.log.Served().Err() != nil
	return replaced || errors.Is(err, topic.ErrClosed)
}

// CheckProduce returns the errors of Produce that do not depend on the records.
func (s *Session) CheckProduce(ctx context.Context, p Produce) error {
	_, err := s.openProduced(ctx, &p)
	return err
}

func (s *Session) openProduced(ctx context.Context, p *Produce) (*partition, error) {
	open, err := s.openAdmitted(ctx, p, Definition.checkWritable)
	if errors.Is(err, ErrNoTopic) && reserved(p.Topic) {
		return nil, reservedName(p.Topic)
	} else if err != nil {
		return nil, err
	}
	if err := s.addressed.checkLeads(open); err != nil {
		return nil, err
	}
	if limit := open.record.Load().maxMessageBytes(); p.WireBytes > limit {
		return nil, fmt.Errorf("%w: the batch has %d bytes, but max.message.bytes of topic %q is %d; send smaller batches, or raise that config",
			localtier.ErrTooLarge, p.WireBytes, p.Topic, limit)
	}
	return open, nil
}

// KnownStart returns a partition's first offset when it was last looked up, or -1. It makes no
// request. produced is the offset that a batch has just got, or -1.
func (s *Service) KnownStart(p Partition, produced int64) int64 {
	s.mu.Lock()
	open := s.partitions[p]
	s.mu.Unlock()
	if open == nil {
		return -1
	}
	if produced == 0 {
		open.noteFirst(bookmark{})
	}
	return open.knownFirst().offset
}

// enqueue stops waiting once the epoch is replaced, because the backpressure of a closed epoch never ends.
func (p *partition) enqueue(ctx context.Context, namespace string, b topic.Batch) (topic.Pending, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.log.Served(), cancel)()
	return p.log.Topics().Enqueue(ctx, p.stream, namespace, b)
}

// topicSalt makes every producer new to a topic that was deleted and created again.
func topicSalt(topicID string) int64 { return int64(xxhash.Sum64String(topicID) >> 1) }

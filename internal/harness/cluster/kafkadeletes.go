//go:build unix

package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

const (
	churnTopic      = "churn"
	churnPartitions = 3
	churnRecords    = 12
	churnStreams    = "purged/"
)

// churn fills and deletes one topic over and over, and purges a new stream each time.
type churn struct {
	*kafkaLoad
	round  int
	filled bool
}

// startChurn lets the catalog be lost only between steps, so that each step has one right result.
func (k *kafkaLoad) startChurn() *churn {
	c := &churn{kafkaLoad: k}
	k.every(k.pace*10, func(*rand.Rand) {
		k.catalogMu.RLock()
		defer k.catalogMu.RUnlock()
		if c.filled {
			c.deleteAll()
		} else {
			c.checkDeleted()
			c.fill()
		}
	})
	return c
}

func (c *churn) streamName() string { return fmt.Sprint(churnStreams, c.round) }

// repeat runs a command until it succeeds, or reports that an earlier attempt did.
func (c *churn) repeat(already, command string) {
	c.until(command, func() (bool, error) {
		if p := c.cli("%s", command); p.Code() != exitOK && !strings.Contains(p.Said(), already) {
			return false, p.failure()
		}
		return true, nil
	})
}

func (c *churn) fill() {
	c.round, c.filled = c.round+1, true
	c.repeat("already exists", fmt.Sprintf("topics create %s --partitions %d", churnTopic, churnPartitions))
	retry(c.run, "append to "+c.streamName(), func(ctx context.Context) (client.Appended, error) {
		return c.client(c.writers...).Append(ctx, c.streamName(), []segment.Row{{Payload: []byte("secret")}},
			client.AppendOptions{Ack: client.AckShared, Producer: c.streamName(), Sequence: 1})
	})
	kafka, closeClient := c.kafkaClient(churnTopic, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1),
		kgo.ConsumeTopics(churnTopic), kgo.ConsumerGroup(churnTopic), kgo.SessionTimeout(10*time.Second), kgo.RebalanceTimeout(10*time.Second),
		kgo.FetchMaxWait(time.Second), kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	defer closeClient()
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	var records []*kgo.Record
	unread := map[string]bool{}
	for i := range int32(churnRecords) {
		value := c.value(i%churnPartitions, int64(i/churnPartitions))
		records, unread[value] = append(records, &kgo.Record{Topic: churnTopic, Partition: i % churnPartitions, Value: []byte(value)}), true
	}
	c.must(kafka.ProduceSync(ctx, records...).FirstErr())
	for len(unread) > 0 && ctx.Err() == nil {
		kafka.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if want := c.value(r.Partition, r.Offset); string(r.Value) != want {
				c.complain("returned: a recreated topic has %q in place of %q", r.Value, want)
			}
			delete(unread, string(r.Value))
		})
	}
	if len(unread) > 0 {
		c.must(fmt.Errorf("the group of a recreated topic did not get %v", unread))
	}
	if kafka.CommitUncommittedOffsets(ctx) == nil { // the next topic must not inherit these
		c.add("commits in deleted topics", 1)
	}
}

func (c *churn) value(partition int32, offset int64) string {
	return fmt.Sprintf("round %d partition %d offset %d", c.round, partition, offset)
}

func (c *churn) deleteAll() {
	c.repeat("no such topic", "topics delete "+churnTopic)
	c.repeat("no such stream", "rm --purge "+c.streamName())
	c.filled = false
	c.add("topics deleted", 1)
}

// checkDeleted returns how many purged streams are forgotten.
func (c *churn) checkDeleted() int {
	return retry(c.run, "list the deleted streams", func(ctx context.Context) (int, error) {
		forgotten := c.round
		err := streamops.EachStream(ctx, c.catalog, "", "", func(s *catalog.Stream) (bool, error) {
			purged, partition := strings.HasPrefix(s.Name, churnStreams), strings.HasPrefix(s.Name, "topics/"+churnTopic+"/")
			if purged {
				forgotten--
			}
			inUse := c.filled && (partition || s.Name == c.streamName())
			if (purged || partition) && !inUse && !s.Last.Less(s.LiveFrom) {
				c.complain("returned: %s was deleted, but has rows from %s to %s", s.Name, s.LiveFrom, s.Last)
			}
			return true, nil
		})
		return forgotten, err
	})
}

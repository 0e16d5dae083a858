//go:build unix

package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	kafkaTopic      = "soak"
	kafkaPartitions = 6
)

// kafkaLoad is two idempotent producers and two consumer groups of two members, on one topic.
type kafkaLoad struct {
	*run
	partitions []*partitionLedger
	senders    []*kgo.Client
	members    []*groupMember
	lastAcked  [kafkaPartitions]atomic.Pointer[time.Time] // when the latest acknowledged record was sent
	everMirror bool                                       // a rebuild may find traces of the mirror
	mayLose    atomic.Bool                                // a catalog was lost while mirroring
}

type groupMember struct {
	group string
	stop  func()
}

// produceAndConsume starts the Kafka clients.
func (r *run) produceAndConsume() {
	r.ok(r.cli("topics create %s --partitions %d", kafkaTopic, kafkaPartitions))
	k := &kafkaLoad{run: r, everMirror: r.mirrored}
	r.topic = k
	for p := range kafkaPartitions {
		k.partitions = append(k.partitions, newPartitionLedger(fmt.Sprintf("topics/%s/%d", kafkaTopic, p), r.complain))
	}
	for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.Lz4Compression()} {
		k.startProducer(i, codec)
	}
	for _, balancer := range []kgo.GroupBalancer{kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()} {
		k.members = append(k.members, k.join(balancer.ProtocolName()), k.join(balancer.ProtocolName()))
	}
	r.every(r.pace*4, func(*rand.Rand) { r.watch.poll() })
	r.awaitAppends()
	r.paused("start")
}

func (r *run) kafkaAddresses() (out []string) {
	for _, w := range r.writers {
		out = append(out, w.kafkaAddress)
	}
	return out
}

// kafkaClient returns a client that notices a moved leader quickly. Its context ends with the run.
func (r *run) kafkaClient(name string, options ...kgo.Opt) (_ *kgo.Client, closeClient func()) {
	log, err := os.Create(r.site.newLog(name) + ".txt")
	r.must(err)
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(r.kafkaAddresses()...), kgo.WithContext(r.ctx), kgo.DisableClientMetrics(),
		kgo.WithLogger(kgo.BasicLogger(log, kgo.LogLevelInfo, func() string { return time.Now().Format("15:04:05.000 ") })),
		kgo.MetadataMinAge(500*time.Millisecond), kgo.MetadataMaxAge(10*time.Second), kgo.RequestTimeoutOverhead(callTimeout),
		// By default franz-go takes an EOF before a connection's first response for wrong credentials,
		// and fails its unsent records. No broker that is killed at that moment can prevent this, so it
		// is no finding. Any other failed record still is, as is one that is never acknowledged.
		kgo.AlwaysRetryEOF(),
		kgo.RetryBackoffFn(func(int) time.Duration { return 250 * time.Millisecond }))...)
	r.must(err)
	closeClient = sync.OnceFunc(func() { c.Close(); _ = log.Close() }) // the log is only for diagnosis
	r.following.Go(func() { <-r.ctx.Done(); closeClient() })
	return c, closeClient
}

// readTopic starts a consumer without a group. Any error that it gets is a finding.
func (r *run) readTopic(reader, topic string, level kgo.IsolationLevel, got func(*kgo.Record)) {
	c, _ := r.kafkaClient(reader, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level), kgo.FetchMaxWait(time.Second),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	r.following.Go(func() {
		for fetches := c.PollFetches(r.ctx); r.ctx.Err() == nil; fetches = c.PollFetches(r.ctx) {
			fetches.EachError(func(_ string, p int32, err error) { r.complain("%s reads partition %d: %v", reader, p, err) })
			fetches.EachRecord(got)
		}
	})
}

// startProducer writes to the partitions in turn, with several batches in flight.
func (k *kafkaLoad) startProducer(id int, codec kgo.CompressionCodec) {
	c, _ := k.kafkaClient("producer", kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codec),
		kgo.ProducerLinger(2*time.Millisecond), kgo.ProduceRequestTimeout(callTimeout), kgo.UnknownTopicRetries(-1),
		kgo.ProducerOnDataLossDetected(func(_ string, p int32) {
			if k.add("sequences refused after a loss", 1); !k.mayLose.Load() {
				k.complain("loss: partition %d refused the sequence of producer %d", p, id)
			}
		}))
	k.senders = append(k.senders, c)
	turn := id
	k.every(k.pace, func(rng *rand.Rand) {
		turn++
		for range 1 + rng.IntN(3) {
			for range 1 + rng.IntN(6) {
				k.send(c, id, turn%kafkaPartitions)
			}
			k.sleep(between(rng, 0, 20*time.Millisecond))
		}
	})
}

func (k *kafkaLoad) send(c *kgo.Client, producer, partition int) {
	value, begun := k.partitions[partition].send(producer), time.Now()
	record := &kgo.Record{Topic: kafkaTopic, Partition: int32(partition), Value: []byte(value)}
	record.Key, record.Headers = record.Value[:24], []kgo.RecordHeader{{Key: "h", Value: record.Value[8:32]}}
	c.Produce(k.ctx, record, func(r *kgo.Record, err error) {
		if err != nil {
			if k.ctx.Err() == nil {
				k.complain("produce %.50q: %v", value, err)
			}
			return
		}
		k.partitions[partition].ack(r.Offset, value)
		k.lastAcked[partition].Store(&begun)
		k.add("records acknowledged", 1)
		k.appended(time.Since(begun))
	})
}

// awaitAcks returns once every partition has acknowledged a record that was sent after this call.
func (k *kafkaLoad) awaitAcks() {
	now := time.Now()
	for p, l := range k.partitions {
		k.resumes("appends to "+l.stream, func() (bool, error) {
			sent := k.lastAcked[p].Load()
			return sent != nil && sent.After(now), nil
		})
	}
}

// join starts a member of the group that is named after its balancer. No record is ever deleted,
// so an offset that is out of range is a finding.
func (k *kafkaLoad) join(group string) *groupMember {
	balancer := kgo.CooperativeStickyBalancer()
	if group != balancer.ProtocolName() {
		balancer = kgo.RangeBalancer()
	}
	return k.consume(group, kgo.ConsumerGroup(group), kgo.Balancers(balancer), kgo.AutoCommitInterval(2*time.Second),
		kgo.SessionTimeout(10*time.Second), kgo.RebalanceTimeout(10*time.Second), kgo.HeartbeatInterval(time.Second))
}

func (k *kafkaLoad) consume(group string, options ...kgo.Opt) *groupMember {
	c, closeClient := k.kafkaClient(group, append(options, kgo.ConsumeTopics(kafkaTopic), kgo.FetchMaxWait(time.Second),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)
	k.following.Go(func() {
		for k.ctx.Err() == nil {
			fetches := c.PollFetches(k.ctx)
			if fetches.IsClientClosed() {
				return
			}
			fetches.EachError(func(_ string, p int32, err error) {
				if _, session := errors.AsType[*kgo.ErrGroupSession](err); session && !errors.Is(err, kerr.UnknownServerError) {
					k.add("group sessions lost", 1)
				} else if k.ctx.Err() == nil && !errors.Is(err, context.Canceled) {
					k.complain("%s reads partition %d: %v", group, p, err)
				}
			})
			fetches.EachRecord(func(r *kgo.Record) { k.consumed(group, r) })
		}
	})
	return &groupMember{group, closeClient}
}

func (k *kafkaLoad) consumed(group string, r *kgo.Record) {
	if len(r.Value) < 32 || !slices.Equal(r.Key, r.Value[:24]) || len(r.Headers) != 1 || !slices.Equal(r.Headers[0].Value, r.Value[8:32]) {
		k.complain("damage: %s got the key %q and the headers %q for %.50q", group, r.Key, r.Headers, r.Value)
	}
	if k.partitions[r.Partition].consume(group, r.Offset, string(r.Value)) {
		k.add("records consumed again", 1)
	}
	k.add("records consumed", 1)
}

// awaitGroups returns once every group has every record that was acknowledged before this call.
func (k *kafkaLoad) awaitGroups() {
	for _, l := range k.partitions {
		end := l.next("")
		for _, m := range k.members {
			k.until(fmt.Sprintf("%s reaches offset %d of %s", m.group, end, l.stream), func() (bool, error) { return l.next(m.group) >= end, nil })
		}
	}
}

// drain waits for all acknowledgements, and for the groups and a new consumer to read everything.
func (k *kafkaLoad) drain() {
	k.until("every record is acknowledged", func() (bool, error) {
		return !slices.ContainsFunc(k.senders, func(c *kgo.Client) bool { return c.BufferedProduceRecords() > 0 }), nil
	})
	k.members = append(k.members, k.consume("late-consumer"))
	k.awaitGroups()
	for _, m := range k.members {
		m.stop()
	}
}

func (k *kafkaLoad) judge() {
	for _, l := range k.partitions {
		rows := k.readAll("cat " + l.stream)
		k.add("mirrored records lost with a catalog", l.judge(rows))
		k.add("rows compared at the end", len(rows))
	}
}

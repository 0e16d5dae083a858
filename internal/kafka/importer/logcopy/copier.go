package logcopy

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// Topic is a topic that exists in both clusters.
type Topic struct {
	Name       string
	SourceName string // if it differs from Name
	Partitions int32
	SourceID   [16]byte         // zero before Kafka 2.8
	State      importwire.State // as read from the target
	// Compacted and Expires mean that cleanup.policy includes compact and delete, in either cluster.
	Compacted, Expires bool
	// Purged means that the topic's only consumer deletes what it has processed, as Kafka Streams does
	// in repartition topics. Records that are deleted before they are copied then do not stop the topic.
	Purged          bool
	DeleteRetention time.Duration // the shorter delete.retention.ms of the two clusters
	// Checkpoint is as read from the target. Holes before it are not checked again.
	Checkpoint importwire.Checkpoint
}

type tuning struct {
	poll     time.Duration // between fetches at the end of a partition; four times as long when it is idle
	retry    time.Duration // the first backoff
	recheck  time.Duration // between checks of an idle partition's end in the target
	holes    time.Duration // between checks of new holes
	trim     time.Duration // between rounds of DeleteRecords
	patience time.Duration // see mayBeStale
	memory   int64         // for records; divided by the time of an acknowledgement, it limits the throughput
	keys     int           // that one pass of a comparison remembers
}

func defaultTuning() tuning {
	return tuning{
		poll: 250 * time.Millisecond, retry: 50 * time.Millisecond, recheck: 10 * time.Second, trim: time.Minute,
		holes: 30 * time.Second, patience: 10 * time.Second, memory: 48 << 20, keys: 400_000,
	}
}

// Copier copies topics until it is closed. It is safe for concurrent use.
type Copier struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	tuning  tuning
	source  *cluster
	target  *writer
	// These bound the memory of comparisons, and are acquired in this order.
	holeChecks, keyChecks, comparisons, largeKeySets, decoders slots

	mu     sync.Mutex
	topics map[string]*topicCopy
}

// Open creates a client for each cluster. It makes no request.
func Open(source, target []kgo.Opt) (*Copier, error) { return open(source, target, defaultTuning()) }

func open(source, target []kgo.Opt, tuning tuning) (_ *Copier, err error) {
	c := &Copier{
		tuning: tuning, topics: map[string]*topicCopy{},
		holeChecks: make(slots, 32), keyChecks: make(slots, 16), comparisons: make(slots, 64), largeKeySets: make(slots, 2), decoders: make(slots, 2),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	memory := newBudget(tuning.memory)
	if c.source, err = openCluster(c.ctx, "source", source, &c.running, memory); err != nil {
		c.cancel()
		return nil, err
	}
	to, err := openCluster(c.ctx, "target", target, &c.running, memory)
	if err != nil {
		c.cancel()
		c.source.close()
		return nil, err
	}
	c.target = newWriter(to, &c.running, memory)
	c.running.Go(c.followStarts)
	return c, nil
}

// Close cancels the requests in flight, and waits for the goroutines.
func (c *Copier) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.source.close()
	c.target.close()
	c.running.Wait()
}

// topicCopy is a topic that was added. It has stopped if ctx has ended, and the cause says why.
type topicCopy struct {
	ctx       context.Context
	stop      context.CancelCauseFunc
	name      string
	finishing slots

	mu         sync.Mutex
	spec       Topic
	partitions []*partition
}

// Add starts to copy a topic, or updates its partitions and configs. It does not restart a stopped topic.
func (c *Copier) Add(spec Topic) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.topics[spec.Name]
	if t == nil {
		t = &topicCopy{name: spec.Name, spec: spec, finishing: make(slots, 1)}
		t.ctx, t.stop = context.WithCancelCause(c.ctx)
		c.topics[spec.Name] = t
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	// What an earlier policy removed stays removed.
	t.spec.Compacted = t.spec.Compacted || spec.Compacted
	t.spec.Expires = t.spec.Expires || spec.Expires
	t.spec.DeleteRetention = min(t.spec.DeleteRetention, spec.DeleteRetention)
	t.spec.Purged = spec.Purged
	for i := int32(len(t.partitions)); i < spec.Partitions && t.ctx.Err() == nil; i++ {
		p := newPartition(c, t, i)
		t.partitions = append(t.partitions, p)
		c.running.Go(p.run)
	}
}

// Remove stops and forgets a topic. Requests in flight can still take effect.
func (c *Copier) Remove(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.topics[name]; t != nil {
		t.stop(errRemoved)
		delete(c.topics, name)
	}
}

func (c *Copier) listTopics() []*topicCopy {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.topics), func(a, b *topicCopy) int { return strings.Compare(a.name, b.name) })
}

func (t *topicCopy) listPartitions() []*partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.partitions
}

func (t Topic) sourceKey(index int32) partitionKey {
	return partitionKey{cmp.Or(t.SourceName, t.Name), index}
}

func (t *topicCopy) config() Topic {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.spec
}

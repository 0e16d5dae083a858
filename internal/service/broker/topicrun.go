package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

const (
	// leaderPoll is how soon a writer announces a shard that it has taken. Checking needs no query.
	leaderPoll = 100 * time.Millisecond
	// topicsPoll is how soon a writer notices that another process changed or deleted a topic.
	topicsPoll = time.Second
	// topicsStepTime limits one round of either.
	topicsStepTime = time.Minute
)

// TopicOptions configure a writer that has a Kafka listener.
type TopicOptions struct {
	// Prefix is recorded on the first start. Empty accepts the recorded one, or records the default.
	Prefix string
	// Advertise is the HOST:PORT at which clients reach this writer.
	Advertise string
	// Partitions is the partition count of a topic that is created without one. The default is 1.
	Partitions int32
}

type topicListener struct {
	TopicOptions
	self Endpoint
}

func (t *topics) options() topicListener {
	if l := t.listener.Load(); l != nil {
		return *l
	}
	return topicListener{self: Endpoint{ID: NoLeader}}
}

// EnableTopics records the prefix and makes this writer a Kafka broker. Call it after Serve, and
// before it listens. The background work is in RunTopics, which every writer runs.
func (b *Broker) EnableTopics(ctx context.Context, o TopicOptions) error {
	self, err := endpointAt(o.Advertise)
	if err = cmp.Or(err, checkPartitions(cmp.Or(o.Partitions, 1))); err != nil {
		return err
	}
	err = journal.Batch(ctx, func(ctx context.Context) error {
		prefix, err := topic.RecordPrefix(ctx, b.catalog, topic.Prefix(o.Prefix))
		b.topics.prefix.Set(prefix)
		return err
	})
	if err != nil {
		return fmt.Errorf("enable Kafka topics: %w", err)
	}
	b.topics.listener.Store(&topicListener{o, self})
	if e := b.current.Load(); e.writer != nil {
		e.topicLog().Prefix().Set(b.topics.prefix.Get())
	}
	return nil
}

// RunTopics announces the shards that this writer leads, keeps its topics current, takes its part
// in deletions and times its groups, until ctx ends. It makes no query unless the deployment has
// topics. It returns nil.
func (b *Broker) RunTopics(ctx context.Context) error {
	defer b.topics.readers.closeParked(func(*openRead) bool { return true })
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { b.runGroups(ctx) })
	for b.topics.prefix.Get() == "" {
		if sleep(ctx, topicsPoll) != nil {
			return nil
		}
		if e := b.current.Load(); e.writer != nil {
			b.topics.prefix.Set(e.topicLog().Prefix().Get())
		}
	}
	running.Go(func() { b.repeat(ctx, leaderPoll, "announce this Kafka broker", b.oncePerLog(b.announceLeader)) })
	running.Go(func() { b.repeat(ctx, topicsPoll, "find the ends of partitions", b.oncePerLog(b.loadEnds)) })
	b.repeat(ctx, topicsPoll, "update Kafka topics", (&topicWatch{Broker: b}).step)
	return nil
}

// repeat logs only the first of consecutive failures, and waits longer after each.
func (b *Broker) repeat(ctx context.Context, every time.Duration, task string, step func(context.Context) error) {
	for pause, failing := time.Duration(0), false; sleep(ctx, pause) == nil && ctx.Err() == nil; {
		stepping, cancel := context.WithTimeout(ctx, topicsStepTime)
		err := step(stepping)
		if cancel(); err != nil && !failing && ctx.Err() == nil {
			b.opts.Logger.WarnContext(ctx, "a background task failed; retrying", "task", task, "err", err)
		}
		if pause, failing = every, err != nil; failing {
			pause = topicsPoll
		}
	}
}

// errNotYet makes oncePerLog try again, and is no failure.
var errNotYet = errors.New("not yet")

// oncePerLog returns a step that runs task for each log that this writer owns, until it has succeeded.
func (b *Broker) oncePerLog(task func(context.Context, localLog) error) func(context.Context) error {
	done := map[segment.Shard]localLog{}
	return func(ctx context.Context) (failed error) {
		e := b.current.Load()
		for shard := range segment.Shard(e.shards) {
			log := b.logOf(segment.Chain{Epoch: e.number, Shard: shard})
			if !log.exists() || log == done[shard] {
				continue
			}
			if err := task(ctx, log); err == nil {
				done[shard] = log
			} else if !errors.Is(err, errNotYet) && !LogStopped(err) {
				failed = err
			}
		}
		return failed
	}
}

// loadEnds makes a new owner find and save the ends that its predecessor may not have saved. That
// keeps offsets dense if retention deletes all rows before the next append.
func (b *Broker) loadEnds(ctx context.Context, log localLog) error {
	all := b.topics.listed.Load()
	if all == nil {
		return errNotYet
	}
	for name, rec := range *all {
		for i := range rec.Partitions {
			if stream := b.topics.prefix.Get().Stream(name, i); !rec.Deleting && log.epoch.ChainOf(stream) == log.chain {
				// Any other error is reported to the partition's next user.
				if _, err := log.epoch.topicLog().End(ctx, stream); isOutage(err) || ctx.Err() != nil {
					return err
				}
			}
		}
	}
	return nil
}

// topicWatch is the state of RunTopics between two polls.
type topicWatch struct {
	*Broker
	changed string // the value of topicsChangedKey before the last listing
}

func (w *topicWatch) step(ctx context.Context) (failed error) {
	changed, err := w.state().GetState(ctx, topicsChangedKey)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	if w.topics.listed.Load() == nil || string(changed.Value) != w.changed {
		all, err := w.listTopics(ctx)
		if err != nil {
			return err
		}
		w.changed = string(changed.Value)
		w.topics.listed.Store(&all)
		w.topics.close(func(p Partition, open *partition) bool {
			rec := open.record.Load()
			return rec == nil || rec.version != all[p.Topic].version
		})
	}
	w.topics.close(func(_ Partition, open *partition) bool { return !w.Owns(open.log.chain) })
	for name, rec := range *w.topics.listed.Load() {
		if rec.Deleting {
			d := topicDeletion{Session: w.As(Caller{Forwarding: ForwardDeclined}), prefix: w.topics.prefix.Get(), name: name, id: rec.ID}
			if err := d.advance(ctx); err != nil && !Moved(err) {
				failed = fmt.Errorf("delete topic %q: %w", name, err)
			}
		}
	}
	return failed
}

package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/journal"
	"github.com/strandline/strandline/internal/topic"
	"github.com/strandline/strandline/segment"
)

const (
	// leaderPoll is how soon a writer announces a shard that it has taken. Checking needs no query.
	leaderPoll = 100 * time.Millisecond
	// topicsPoll is how soon a writer notices that another process changed or deleted a topic.
	topicsPoll = time.Second
	// topicsStepTime limits one round of either.
	topicsStepTime = time.Minute
	// endsAtOnce is how many ends a new owner saves per topicsPoll.
	endsAtOnce = 50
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
	prefix, err := b.topicPrefix(ctx)
	if err == nil && prefix == "" {
		// An older auditor would leave topics out of its checkpoints, and an older writer would not number rows.
		err = b.streams.RefuseOlderReleases(ctx)
	}
	if err == nil {
		err = journal.Batch(ctx, func(ctx context.Context) (err error) {
			prefix, err = topic.RecordPrefix(ctx, b.catalog, topic.Prefix(o.Prefix))
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("enable Kafka topics: %w", err)
	}
	b.topics.prefix.Store(&prefix)
	b.topics.listener.Store(&topicListener{o, self})
	if e := b.current.Load(); e.writer != nil {
		e.topicLog().UsePrefix(prefix)
	}
	return nil
}

// RunTopics announces the shards that this writer leads, keeps its topics current, takes its part
// in deletions and times its groups, until ctx ends. It makes no query unless the deployment has topics. It returns nil.
func (b *Broker) RunTopics(ctx context.Context) error {
	defer b.topics.readers.closeParked(func(*openRead) bool { return true })
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { b.runGroups(ctx) })
	announced := map[segment.Shard]localLog{}
	running.Go(func() {
		for b.topics.listener.Load() == nil {
			if sleep(ctx, topicsPoll) != nil {
				return
			}
		}
		b.repeat(ctx, leaderPoll, "announce this Kafka broker", func(ctx context.Context) error { return b.announceLeaders(ctx, announced) })
	})
	w := &topicWatch{Broker: b, logs: map[segment.Shard]localLog{}}
	b.repeat(ctx, topicsPoll, "update Kafka topics", w.step)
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

// newLogs returns the logs that this writer owns, except those in seen.
func (b *Broker) newLogs(seen map[segment.Shard]localLog) (logs []localLog) {
	e := b.current.Load()
	for shard := range segment.Shard(e.shards) {
		if log := b.logOf(segment.Chain{Epoch: e.number, Shard: shard}); log.exists() && log != seen[shard] {
			logs = append(logs, log)
		}
	}
	return logs
}

func (b *Broker) announceLeaders(ctx context.Context, announced map[segment.Shard]localLog) error {
	address := b.topics.options().Advertise
	for _, log := range b.newLogs(announced) {
		if err := b.announceLeader(ctx, log, address); err != nil {
			return err
		}
		announced[log.chain.Shard] = log
	}
	return nil
}

// topicWatch is the state of RunTopics between two polls.
type topicWatch struct {
	*Broker
	changed string                 // the value of topicsChangedKey before all was listed
	all     map[string]topicRecord // nil before the first listing
	logs    map[segment.Shard]localLog
	unsaved []string // streams whose end a previous owner may not have saved
}

func (w *topicWatch) step(ctx context.Context) error {
	e := w.current.Load()
	if e.writer == nil {
		return nil
	}
	prefix := e.topicLog().Prefix()
	if prefix == "" {
		return nil
	}
	w.topics.prefix.Store(&prefix)
	if err := w.refresh(ctx); err != nil {
		return err
	}
	var failed error
	for name, rec := range w.all {
		if rec.Deleting {
			d := topicDeletion{Session: w.As(Caller{Forwarding: ForwardDeclined}), prefix: prefix, name: name, id: rec.ID}
			if err := d.advance(ctx); err != nil && !Moved(err) {
				failed = fmt.Errorf("delete topic %q: %w", name, err)
			}
		}
	}
	return cmp.Or(w.saveEnds(ctx, prefix), failed)
}

func (w *topicWatch) refresh(ctx context.Context) error {
	changed, err := w.state().GetState(ctx, topicsChangedKey)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	if w.all != nil && string(changed.Value) == w.changed {
		return nil
	}
	all, err := w.listTopics(ctx)
	if err != nil {
		return err
	}
	w.all, w.changed = all, string(changed.Value)
	w.topics.replace(maps.Clone(all))
	return nil
}

// saveEnds keeps offsets dense after a takeover, if retention deletes all rows before the next append.
func (w *topicWatch) saveEnds(ctx context.Context, prefix topic.Prefix) error {
	w.noteNewLogs(prefix)
	for n := 0; n < endsAtOnce && len(w.unsaved) > 0; n++ {
		stream := w.unsaved[0]
		w.unsaved = w.unsaved[1:]
		if log := w.streamLog(stream); !log.exists() {
			continue
		} else if err := log.epoch.topicLog().SaveEnd(ctx, stream); isOutage(err) {
			w.unsaved = append(w.unsaved, stream)
			return err
		} else if err != nil && !LogStopped(err) {
			return err
		}
	}
	return nil
}

func (w *topicWatch) noteNewLogs(prefix topic.Prefix) {
	taken := map[localLog]bool{}
	for _, log := range w.newLogs(w.logs) {
		w.logs[log.chain.Shard], taken[log] = log, true
	}
	for name, rec := range w.all {
		for i := int32(0); len(taken) > 0 && !rec.Deleting && i < rec.Partitions; i++ {
			if stream := prefix.Stream(name, i); taken[w.streamLog(stream)] {
				w.unsaved = append(w.unsaved, stream)
			}
		}
	}
	w.topics.mu.Lock()
	defer w.topics.mu.Unlock()
	maps.DeleteFunc(w.topics.partitions, func(_ Partition, p *partition) bool { return !w.Owns(p.log.chain) })
}

package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/memlimit"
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

// Options configure a writer that has a Kafka listener.
type Options struct {
	// Prefix is recorded on the first start. Empty accepts the recorded one, or records the default.
	Prefix string
	// Advertise is the HOST:PORT at which clients reach this writer.
	Advertise string
	// External is the same for clients of the external listener. It is empty without one.
	External string
	// Zone is the rack that clients see. It may be empty.
	Zone string
	// Partitions is the partition count of a topic that is created without one. The default is 1.
	Partitions int32
	// NoAutoCreate keeps clients from creating a topic by asking for its metadata.
	NoAutoCreate bool
	// PartitionLimit bounds the partitions of all topics. The default follows from the memory limit.
	PartitionLimit int
}

type topicListener struct {
	Options
	self topic.Endpoint
}

func (s *Service) options() topicListener {
	if l := s.listener.Load(); l != nil {
		return *l
	}
	return topicListener{self: topic.Endpoint{ID: NoLeader}}
}

// Enable records the prefix and makes this writer a Kafka broker. Call it after Serve, and
// before it listens. The background work is in Run, which every writer runs.
func (s *Service) Enable(ctx context.Context, o Options) error {
	self, ok := topic.EndpointAt(o.Advertise)
	if !ok {
		return fmt.Errorf("%w: Kafka address %q: use HOST:PORT", broker.ErrInvalid, o.Advertise)
	}
	if err := checkPartitions(cmp.Or(o.Partitions, 1)); err != nil {
		return err
	}
	err := journal.BatchResumable(ctx, func(ctx context.Context) error {
		prefix, err := topic.RecordPrefix(ctx, s.broker.Catalog(), topic.Prefix(o.Prefix))
		if s.broker.PrefixCache().Set(prefix); err != nil {
			return err
		}
		return journal.Resume(ctx, s.broker.State(), func(key string) bool { return key == topic.PrefixKey })
	})
	if err != nil {
		return fmt.Errorf("enable Kafka topics: %w", err)
	}
	self.Rack, self.External = o.Zone, o.External
	o.PartitionLimit = cmp.Or(o.PartitionLimit, partitionLimit(memlimit.Current()))
	s.listener.Store(&topicListener{o, self})
	if log := s.broker.TopicLog(); log != nil {
		log.Prefix().Set(s.broker.PrefixCache().Get())
	}
	return nil
}

// Enabled reports whether Enable has succeeded in this process.
func (s *Service) Enabled() bool { return s.listener.Load() != nil }

// Run announces the shards that this writer leads, keeps its topics current and takes its part
// in deletions, until ctx ends. It makes no query unless the deployment has
// topics.
func (s *Service) Run(ctx context.Context) {
	defer s.readers.closeParked(func(*openRead) bool { return true })
	defer s.detached.stop()
	defer s.stop()
	var running sync.WaitGroup
	defer running.Wait()
	for s.broker.PrefixCache().Get() == "" {
		if wakeup.Sleep(ctx, topicsPoll) != nil {
			return
		}
		if log := s.broker.TopicLog(); log != nil {
			s.broker.PrefixCache().Set(log.Prefix().Get())
		}
	}
	running.Go(func() { s.repeat(ctx, leaderPoll, "announce this Kafka broker", s.oncePerLog(s.announceLeader)) })
	running.Go(func() { s.repeat(ctx, topicsPoll, "find the ends of partitions", s.oncePerLog(s.loadEnds)) })
	running.Go(func() { s.repeatOn(ctx, s.deletionsDue, topicsPoll, "delete Kafka topics", s.continueDeletions) })
	running.Go(func() {
		s.noteLogEnds(ctx)
		wakeup.Poll{Every: max(broker.ReadLeaseTime/8, s.broker.Options().MinPoll)}.Repeat(ctx, func() {
			s.prefetches.expire()
			s.noteLogEnds(ctx)
		})
	})
	if s.hasOutages() {
		running.Go(func() {
			s.repeat(ctx, topicsPoll, "prepare partitions for a database outage", (&preparation{Service: s}).step)
		})
	}
	sizes := &sizeRetention{Service: s, measured: map[string]measurement{}}
	running.Go(func() { s.repeat(ctx, sizePoll, "apply retention.bytes", sizes.step) })
	s.repeatOn(ctx, s.pollDue, topicsPoll, "update Kafka topics", (&topicWatch{Service: s}).step)
}

// repeat polls with a time limit for each step, and waits longer after a failure.
func (s *Service) repeat(ctx context.Context, every time.Duration, task string, step func(context.Context) error) {
	s.repeatOn(ctx, nil, every, task, step)
}

// repeatOn is repeat, and also runs a step when due fires.
func (s *Service) repeatOn(ctx context.Context, due trigger, every time.Duration, task string, step func(context.Context) error) {
	pause := func(last wakeup.Outcome) time.Duration {
		if last.Err != nil {
			return max(every, topicsPoll)
		}
		return max(every, s.broker.Options().MinPoll)
	}
	poll := wakeup.Poll{
		Pause:   pause,
		Wait:    due.wait,
		AtOnce:  true,
		Logger:  s.broker.Options().Logger.With("task", task),
		Warning: "a background task failed; retrying",
	}
	poll.Run(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, s.broker.Delays().ForBoth(topicsStepTime))
		defer cancel()
		return step(ctx)
	})
}

// errNotYet makes oncePerLog try again, and is no failure.
var errNotYet = errors.New("not yet")

// oncePerLog returns a step that runs task for each log that this writer owns, until it has succeeded.
func (s *Service) oncePerLog(task func(context.Context, broker.Log) error) func(context.Context) error {
	done := map[segment.Shard]broker.Log{}
	return func(ctx context.Context) (failed error) {
		e := s.broker.As(broker.Caller{})
		for shard := range segment.Shard(e.Shards()) {
			log := s.broker.LogOf(segment.Chain{Epoch: e.Epoch(), Shard: shard})
			if !log.Exists() || log == done[shard] {
				continue
			}
			if err := task(ctx, log); err == nil {
				done[shard] = log
			} else if !errors.Is(err, errNotYet) && !chainread.LogStopped(err) {
				failed = err
			}
		}
		return failed
	}
}

// loadEnds makes a new owner find and save the ends that its predecessor may not have saved. The first
// request for each partition then needs no read.
func (s *Service) loadEnds(ctx context.Context, log broker.Log) error {
	all := s.listed.Load()
	if all == nil {
		return errNotYet
	}
	var streams []string
	for _, name := range slices.Sorted(maps.Keys(all.ByName)) {
		rec := all.ByName[name]
		for i := range rec.Partitions {
			if stream := s.broker.PrefixCache().Get().Stream(name, i); !rec.Deleting && log.Takes(stream) {
				streams = append(streams, stream)
			}
		}
	}
	return s.loadEndsOf(ctx, log, streams)
}

// loadEndsOf returns only an outage. Any other error is reported to the partition's next user.
func (s *Service) loadEndsOf(ctx context.Context, log broker.Log, streams []string) error {
	if err := s.listOpen(ctx, log); chainread.IsOutage(err) {
		return err
	}
	if err := log.Topics().Load(ctx, streams); chainread.IsOutage(err) {
		return err
	}
	for _, stream := range streams {
		if _, err := log.Topics().End(ctx, stream); chainread.IsOutage(err) || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
	}
	return nil
}

// topicWatch is the state of Run between two polls.
type topicWatch struct {
	*Service
	applied *Directory
}

func (w *topicWatch) step(ctx context.Context) error {
	d, err := w.poll(ctx)
	if err != nil {
		return err
	}
	if d != w.applied {
		if w.hasNewMarks(d) {
			w.deletionsDue.fire()
		}
		w.applied = d
		w.follow(d)
	}
	w.close(func(_ Partition, open *partition) bool { return !w.broker.Owns(open.log.Chain()) })
	return nil
}

// hasNewMarks reports whether a topic's deletion has begun since the last poll.
func (w *topicWatch) hasNewMarks(d *Directory) bool {
	before := cmp.Or(w.applied, &Directory{})
	for name, rec := range d.ByName {
		if !rec.Deleting {
			continue
		}
		if was := before.ByName[name]; !was.Deleting || was.ID != rec.ID {
			return true
		}
	}
	return false
}

// follow closes the partitions whose topic has changed. New defaults are applied in place, because
// closing every partition would make all consumers seek at once.
func (s *Service) follow(d *Directory) {
	shared := map[string]*Definition{}
	s.close(func(p Partition, open *partition) bool {
		rec, listed := open.record.Load(), d.ByName[p.Topic]
		if !listed.sameVersion(rec) || rec.defaults.Version > listed.defaults.Version {
			return true
		}
		if rec.defaults.Version == listed.defaults.Version {
			return false
		}
		if shared[p.Topic] == nil {
			shared[p.Topic] = new(listed)
		}
		open.record.Store(shared[p.Topic])
		return false
	})
}

// continueDeletions is a task of its own, so that a long deletion delays no change of other topics.
func (s *Service) continueDeletions(ctx context.Context) (failed error) {
	all := s.listed.Load()
	if all == nil {
		return nil
	}
	var marked []topicDeletion
	for name, rec := range all.ByName {
		if rec.Deleting && !s.turnIsTaken(rec.ID) {
			marked = append(marked, topicDeletion{name: name, id: rec.ID})
		}
	}
	slices.SortFunc(marked, compareDeletions)
	began := time.Now()
	for deletions := range slices.Chunk(marked, topicsPerRound) {
		if time.Since(began) >= topicsStepTime/2 { // the next round takes the others
			break
		}
		results := s.For(s.broker.As(broker.Caller{Forwarding: broker.ForwardDeclined})).advanceAll(ctx, deletions)
		for _, d := range deletions {
			if err := results[d.id]; err != nil && !chainread.Moved(err) {
				failed = fmt.Errorf("delete topic %q: %w", d.name, err)
			}
		}
	}
	return failed
}

package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const jobPrefix = "jobs/"

// jobStreams are each written for a few seconds, so all rows of one can be on a dead writer's disk.
// They share a part of the horizon of forgotten streams.
var jobStreams = func() (names []string) {
	for i := 1000; len(names) < 12; i++ {
		if name := fmt.Sprint(jobPrefix, i); strings.HasPrefix(stranded.Hash(name), "00") {
			names = append(names, name)
		}
	}
	return names
}()

// jobAt returns the stream that was written some time ago.
func (s *Sim) jobAt(ago time.Duration) string {
	return jobStreams[int(max(time.Since(s.trace.began)-ago, 0)/(8*time.Second))%len(jobStreams)]
}

// drawTopicEvents puts some of the deletes soon after the crash of an owner.
func (s *Sim) drawTopicEvents() {
	load := &s.cfg.load
	var crashes []time.Duration
	for range load.ownerCrashes {
		at, outage := s.between(10*time.Second, s.cfg.Span*2/3), s.between(0, load.outage)
		s.in(at, func() { s.failLeader(outage) })
		crashes = append(crashes, at+outage)
	}
	draw := func(n int, do func()) {
		for range n {
			at := s.between(5*time.Second, s.cfg.Span)
			if len(crashes) > 0 && s.rng.IntN(100) >= load.unrelated {
				at = crashes[s.rng.IntN(len(crashes))] + s.between(0, 30*time.Second)
			}
			s.in(at, do)
		}
	}
	draw(load.topicDeletes, s.deleteTopic)
	draw(load.recordDeletes, s.deleteRecords)
	draw(load.removals, s.removeStreams)
	draw(load.purgedJobs, s.purgeJob)
	for range load.earlyPurges {
		s.in(s.between(10*time.Second, 30*time.Second), s.purgeJob)
	}
	for range load.expiries {
		s.in(s.between(0, s.cfg.Span/2), s.expireTopic)
	}
	if load.minAck != "" && !s.minAckSet {
		s.in(s.between(0, s.cfg.Span/2), s.setMinAck)
	}
}

func (s *Sim) drawPartition() topics.Partition { return partitions[s.rng.IntN(len(partitions))] }

// failLeader cuts off the bucket before the crash, so that the leader has unpublished records.
func (s *Sim) failLeader(d time.Duration) {
	s.note("", "store away", d.String())
	s.mu.Lock()
	s.mem.away = time.Now().Add(d)
	s.mu.Unlock()
	s.in(d, s.killLeader)
}

func (s *Sim) killLeader() {
	if p := s.processes[s.ownerOf(streamOf(s.drawPartition()))]; p != nil {
		s.kill(p, "it leads a partition")
	}
}

// administer sends a request to the owner of a stream or, if direct, runs it as a command.
func (s *Sim) administer(what, stream string, direct bool, request func(context.Context, *topicServer) error) {
	s.operate(what, 3, func(ctx context.Context, p *process) error {
		if !direct {
			return p.topicClient().do(what, stream, request)
		}
		st, err := p.commandStack()
		if err != nil {
			return err
		}
		return request(ctx, &topicServer{p: p, stack: st})
	})
}

// createTopics often leaves a deleted topic alone, so that its streams can be forgotten.
func (c *topicClient) createTopics() {
	for _, name := range topicNames {
		if c.p.sim.check.topicNow(name).id == "" && c.rng.IntN(3) > 0 {
			if c.do("create topic", name, func(ctx context.Context, t *topicServer) error { return t.createTopic(ctx, name) }) == nil {
				c.p.hit("topic created again")
			}
		}
	}
}

func (t *topicServer) createTopic(ctx context.Context, name string) error {
	k := t.p.sim.check
	before := k.topicNow(name)
	configs := t.p.sim.cfg.clean.configs(t.p.policyOf(name, before.life))
	configs = t.p.withImport(configs, name, before.life)
	created, err := t.topics().CreateTopic(ctx, topics.NewTopic{Name: name, Partitions: int32(len(partitionsOf(name))), Configs: configs})
	if err == nil {
		k.topicDeleted(name, before.life-1)
		k.topicCreated(name, created.ID)
	}
	return err
}

func (s *Sim) deleteTopic() {
	part := s.drawPartition()
	s.administer("delete topic", streamOf(part), s.rng.IntN(2) == 0, func(ctx context.Context, t *topicServer) error {
		before := s.check.topicNow(part.Topic)
		if before.id == "" {
			return nil
		}
		err := t.topics().DeleteTopic(ctx, part.Topic)
		if err == nil {
			t.p.hit("topic deleted")
			s.check.topicDeleted(part.Topic, before.life)
		}
		return err
	})
}

func (s *Sim) deleteRecords() {
	part := s.drawPartition()
	var others []topics.Partition
	for range s.rng.IntN(3) {
		others = append(others, s.drawPartition())
	}
	s.administer("delete records", streamOf(part), false, deleteAllBut(part, max(s.rng.Int64N(8)-4, 0), others...))
}

// deleteAllBut returns a request that deletes the records of partitions, except for the last few. The
// others may have another leader, so only the first one's error is returned.
func deleteAllBut(first topics.Partition, keep int64, others ...topics.Partition) func(context.Context, *topicServer) error {
	return func(ctx context.Context, t *topicServer) error {
		var requests []*topics.RecordDeletion
		for i, part := range append([]topics.Partition{first}, others...) {
			before, err := t.offsetToKeep(ctx, part, keep)
			if err == nil {
				requests = append(requests, &topics.RecordDeletion{Partition: part, Before: before})
			} else if i == 0 {
				return err
			}
		}
		t.p.sim.check.duringAll(requests, func() { t.topics().DeleteRecordsOf(ctx, requests) })
		return requests[0].Err
	}
}

func (t *topicServer) offsetToKeep(ctx context.Context, part topics.Partition, keep int64) (int64, error) {
	if keep == 0 {
		return topics.Latest, nil
	}
	end, _, err := t.topics().ListOffset(ctx, part, topics.Latest)
	return max(end-keep, 0), err
}

// removeStreams deletes a name, a prefix or a topic's prefix.
func (s *Sim) removeStreams() {
	o := broker.DeleteOptions{Force: s.rng.IntN(3) > 0, Purge: s.rng.IntN(3) > 0}
	switch part := s.drawPartition(); s.rng.IntN(6) {
	case 0:
		s.rm("name", streamOf(part), o)
	case 1:
		s.rm("name", s.jobAt(s.between(0, 2*s.cfg.Lease)), o)
	case 2:
		s.rm("topic", topic.DefaultPrefix.Streams(part.Topic), o)
	default:
		s.rm("prefix", jobPrefix, o)
	}
}

// purgeJob deletes a stream that is no longer written, so that it is forgotten.
func (s *Sim) purgeJob() {
	s.rm("name", s.jobAt(s.between(10*time.Second, time.Minute)), broker.DeleteOptions{Purge: true})
}

// rm runs a forced delete as a command, which cannot reach any writer.
func (s *Sim) rm(kind, target string, o broker.DeleteOptions) {
	s.administer("rm "+kind, target, o.Force, func(ctx context.Context, t *topicServer) error {
		var taken []segment.Shard
		err := s.check.during(&deletion{target: target, before: topics.Latest}, func() (err error) {
			taken, err = removeAlone(ctx, t.session(), target, kind != "name", o)
			return err
		})
		if err == nil && o.Force {
			t.p.hit("forced delete of a " + kind)
		}
		if len(taken) > 0 {
			t.p.hit("forced delete took a shard")
		}
		return err
	})
}

var errNoNetwork = errors.New("a simulated command reaches no writer")

// removeAlone deletes a name or a prefix. With o.Force, every owner that it is referred to is unreachable.
func removeAlone(ctx context.Context, session *broker.Session, target string, byPrefix bool, o broker.DeleteOptions) ([]segment.Shard, error) {
	remove := func() ([]segment.Shard, error) {
		if byPrefix {
			done, err := session.DeletePrefix(ctx, broker.PrefixDelete{Prefix: target, Force: o.Force, Purge: o.Purge})
			return done.Skipped, err
		}
		done, err := session.Delete(ctx, target, o)
		return done.Taken, err
	}
	for {
		taken, err := remove()
		elsewhere, referred := errors.AsType[*localtier.NotOwnerError](err)
		if !referred || !o.Force {
			return taken, err
		}
		session.NoteUnreachable(elsewhere.Owner, errNoNetwork)
	}
}

func (s *Sim) expireTopic() {
	name, age := s.drawPartition().Topic, strconv.FormatInt(s.between(time.Second, 20*time.Second).Milliseconds(), 10)
	s.check.topics.expiring[name] = true
	s.administer("set retention.ms", name, true, func(ctx context.Context, t *topicServer) error {
		return t.topics().AlterTopic(ctx, name, map[string]*string{"retention.ms": &age}, false)
	})
}

func (s *Sim) setMinAck() {
	s.operate("min-ack", 3, func(ctx context.Context, p *process) error {
		err := acklevel.SetMinimum(ctx, p.catalog, s.cfg.load.minAck)
		s.applying.Lock()
		defer s.applying.Unlock()
		s.minAckSet = s.minAckSet || err == nil
		return err
	})
}

// promised returns what an acknowledgement by this writer means. The minimum binds those that were
// started after it was set. Others apply it from a poll on, which faults can delay.
func (p *process) promised(ack localtier.Ack) localtier.Ack {
	if !p.knowsMinAck || ack == localtier.AckShared {
		return ack
	}
	if p.hit("append under min-ack"); !p.sim.cfg.mirror {
		return localtier.AckShared
	}
	return localtier.Ack(p.sim.cfg.load.minAck)
}

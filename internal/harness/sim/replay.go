package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// replay is a consumer that restores a table from a whole partition, outside the group.
type replay struct {
	part  topics.Partition
	topic topicState
	began time.Time
	at    position
	table map[string]*entry // by key
}

// maxReplayFetches bounds a replay, which may be slower than the producers.
const maxReplayFetches = 30

// replay reads a partition from its earliest offset to its end. With a pause, which follows the first
// fetch, it also retries fetches.
func (c *topicClient) replay(part topics.Partition, maxBytes int, pause time.Duration) error {
	k := c.p.sim.check
	r := &replay{part: part, topic: k.topicNow(part.Topic), began: time.Now(), table: map[string]*entry{}}
	if !r.topic.live() {
		return nil
	}
	first, err := c.listEarliest(part)
	if err != nil {
		return err
	}
	r.at = position{first, r.topic.life}
	for range maxReplayFetches {
		f, err := c.sendFetch(part, r.at.offset, maxBytes)
		if err == nil && k.replayed(r, &f) {
			return nil
		}
		if err != nil {
			if k.fetchFailed(part, r.topic, r.at, err); pause == 0 || errors.Is(err, topics.ErrOffsetRange) {
				return err
			}
		}
		if pause > 0 && !c.p.pause(c.p.ctx, pause) {
			return nil
		}
		pause = min(pause, c.upTo(time.Second))
	}
	return fmt.Errorf("the replay stays at offset %d, before the end", r.at.offset)
}

// replayed checks a response, and reports whether the replay is over.
func (k *checker) replayed(r *replay, f *fetched) (over bool) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if k.lifeSince(r.part, r.topic) == unknownLife {
		return true
	}
	for _, n := range f.records {
		e := k.delivered(r.part, r.at.offset, n)
		if e == nil || e.life != r.at.life {
			return true
		}
		k.replaySkips(r, n.offset)
		r.table[e.key], r.at.offset = e, n.offset+1
	}
	if next, ok := f.skipsTo(); ok {
		k.replaySkips(r, next)
		r.at.offset = next
	}
	if over = r.at.offset == f.End; over && time.Since(r.began) <= k.sim.cfg.clean.deleteRetention && !k.excusedByClock() {
		k.restored(r)
	}
	return over
}

// replaySkips checks that the live records before the replay's next offset were cleaned.
func (k *checker) replaySkips(r *replay, next int64) {
	if e := k.findEntry(r.part, r.at.life, func(v memory.View, e *entry) bool {
		skipped := r.at.offset <= e.offset && e.offset < next && !e.wasDead && k.isFetchable(v, e)
		if skipped && e.wasCleaned {
			k.sim.cover.hitLocked(k.sim, "replay skipped a cleaned record")
		}
		return skipped && !e.wasCleaned && !e.decision.everHidden()
	}); e != nil {
		k.violated(ruleLastValue, "a replay of %q continues at offset %d without %q at %d, which was not cleaned", e.stream, next, short(e.payload), e.offset)
	}
}

// restored checks the table of a replay that finished within delete.retention.ms.
func (k *checker) restored(r *replay) {
	k.sim.cover.hitLocked(k.sim, "replay within delete.retention.ms")
	last := lastOfKeys(k.historyOf(streamOf(r.part)))
	for _, key := range sortedKeys(r.table) {
		if has, want := r.table[key], last[key]; !has.tombstone && want != nil && want.wasCleaned && !want.mayBeErased && want.tombstone && has.offset < want.offset && want.offset < r.at.offset {
			k.violated(ruleTombstone, "a replay of %q took %v, and got %q at offset %d without its tombstone at %d", has.stream, time.Since(r.began), short(has.payload), has.offset, want.offset)
		}
	}
}

// earliestKept checks that cleaning has not moved a partition's earliest offset.
func (k *checker) earliestKept(part topics.Partition, before topicState, offset int64) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if e := k.findEntry(part, k.lifeSince(part, before), func(v memory.View, e *entry) bool {
		return e.mayClean && e.offset < offset && !e.wasDead && k.isReadable(v, e)
	}); e != nil {
		k.violated(ruleOffset, "the earliest offset of %q is %d, but %q at %d was not deleted", e.stream, offset, short(e.payload), e.offset)
	}
}

// replayAll follows the last cleaning. It reads through a writer with its old disk, and one without.
func (s *Sim) replayAll() error {
	if !s.cfg.cleans() && !s.cfg.transacts() || s.check.broken() {
		return nil
	}
	all := func(c *topicClient) error {
		for _, part := range partitions {
			if err := c.replay(part, 2000, 0); err != nil && (!errors.Is(err, coldload.ErrLost) || !s.check.excusedByLostObject()) {
				return fmt.Errorf("%s: %w", streamOf(part), err)
			}
		}
		return c.drain()
	}
	return errors.Join(s.withTopicServer(s.machines["w1"], all), s.withTopicServer(newEmptyMachine(), all))
}

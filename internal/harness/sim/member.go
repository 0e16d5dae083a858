package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
)

const groupName = "g"

// memberProtocol is a protocol by which a member gets its partitions.
type memberProtocol interface {
	// heartbeat joins the group if necessary, and passes any new assignment to member.own.
	heartbeat()
	leave()
	// identity is what a commit must present.
	identity() (_ membership.Identity, generation int32)
}

// member is a consumer of all topics. Its reset policy is "earliest".
type member struct {
	*topicClient
	protocol memberProtocol
	owned    map[topics.Partition]*position // nil until the position is known

	transactor *transactor // nil if it commits without transactions
}

// position is the next offset that a consumer needs.
type position struct {
	offset int64
	life   int // of the topic in which it was obtained, or unknownLife
}

// restart makes it a new consumer, without telling the group.
func (m *member) restart() {
	clear(m.owned)
	if m.rng.IntN(100) < m.p.sim.cfg.load.newProtocol {
		m.protocol = &consumerMember{member: m, id: membership.Identity{MemberID: fmt.Sprint(m.p.name, "-", m.rng.Uint32())}}
	} else {
		m.protocol = &classicMember{member: m}
	}
}

func (m *member) turn() {
	switch m.rng.IntN(60) {
	case 0:
		m.restart()
	case 1:
		m.commit()
		m.protocol.leave()
		m.restart()
	case 2: // often for longer than its session
		m.p.pause(m.p.ctx, m.upTo(30*time.Second))
		m.commit()
	}
	if m.rng.IntN(5) == 0 { // by a timer
		m.commit()
	}
	m.protocol.heartbeat()
	for _, part := range m.partitions() {
		if m.owned[part] == nil {
			m.owned[part], _ = m.resume(part) // the next turn retries
		}
		if at := m.owned[part]; at != nil {
			_, _ = m.fetch(part, at, 150+m.rng.IntN(2000), m.sameLeader(part)...) // likewise
		}
	}
	if m.rng.IntN(6) == 0 {
		m.commit()
	}
}

func (m *member) partitions() []topics.Partition {
	return slices.DeleteFunc(slices.Clone(partitions), func(p topics.Partition) bool {
		_, owns := m.owned[p]
		return !owns
	})
}

// sameLeader returns what a fetch lists after its partition, so that it uses shared downloads. That
// includes the partition again, because few share a shard. Later fetches check what is prefetched.
func (m *member) sameLeader(part topics.Partition) (others []topics.FetchPartition) {
	if m.owned[part].offset%4 == 3 {
		return nil // some fetches read alone
	}
	for _, p := range m.partitions() {
		if at := m.owned[p]; at != nil && m.leaders[streamOf(p)] == m.leaders[streamOf(part)] {
			others = append(others, topics.FetchPartition{Partition: p, Offset: at.offset})
		}
	}
	return others
}

// own replaces the member's partitions, and keeps its positions in those that it had.
func (m *member) own(assigned []topics.Partition) {
	maps.DeleteFunc(m.owned, func(p topics.Partition, _ *position) bool { return !slices.Contains(assigned, p) })
	for _, part := range assigned {
		if _, had := m.owned[part]; !had {
			m.owned[part] = nil
			m.p.sim.check.granted(m, part, m.leaders[groupName].leads(groupName))
		}
	}
}

func (m *member) commit() {
	var c groups.Commit
	c.Identity, c.Generation = m.protocol.identity()
	for _, part := range partitions {
		if at := m.owned[part]; at != nil {
			c.Offsets = append(c.Offsets, groups.PartitionOffset{Partition: part, CommittedOffset: groups.CommittedOffset{Offset: at.offset}})
		}
	}
	if len(c.Offsets) == 0 {
		return
	}
	if m.transactor != nil {
		m.transactor.commitFor(m, c)
		return
	}
	accepted := m.p.sim.check.beginCommit(m)
	results, err := send(m.topicClient, "commit", groupName, func(ctx context.Context, t *topicServer) ([]error, error) {
		return t.groups().CommitOffsets(ctx, groupName, c)
	})
	for i := 0; err == nil && i < len(results); i++ {
		if results[i] == nil {
			m.p.hit("group commit")
			accepted(c.Offsets[i].Partition)
		}
	}
}

var errUnstable = errors.New("an open transaction has an offset in the partition")

// committedOffset requires a stable offset in a run with transactions.
func (c *topicClient) committedOffset(name string, part topics.Partition) (int64, error) {
	return send(c, "committed", name, func(ctx context.Context, t *topicServer) (int64, error) {
		if c.p.sim.cfg.transacts() {
			if unstable, err := t.groups().Unstable(ctx, name); err != nil {
				return 0, err
			} else if unstable[part] {
				t.p.hit("group offset unstable")
				return 0, errUnstable
			}
		}
		offsets, results, err := t.groups().FetchOffsets(ctx, name, []topics.Partition{part})
		if err != nil {
			return 0, err
		}
		return offsets[0].Offset, results[0]
	})
}

// resume returns the group's committed position, or else the partition's first.
func (c *topicClient) resume(part topics.Partition) (*position, error) {
	k := c.p.sim.check
	before := k.topicNow(part.Topic)
	offset, err := c.committedOffset(groupName, part)
	switch {
	case err != nil:
		return nil, err
	case offset < 0:
		return c.earliest(part)
	}
	c.p.hit("group resumed at its commit")
	return k.startsAt(part, before, offset), nil
}

func (c *topicClient) earliest(part topics.Partition) (*position, error) {
	k := c.p.sim.check
	before := k.topicNow(part.Topic)
	offset, err := c.listEarliest(part)
	if err != nil {
		return nil, err
	}
	return k.startsAt(part, before, offset), nil
}

func (c *topicClient) listEarliest(part topics.Partition) (int64, error) {
	before := c.p.sim.check.topicNow(part.Topic)
	offset, err := send(c, "earliest", streamOf(part), func(ctx context.Context, t *topicServer) (int64, error) {
		offset, _, err := t.topics().ListOffset(ctx, part, topics.Earliest)
		return offset, err
	})
	if err == nil {
		c.p.sim.check.earliestKept(part, before, offset)
	}
	return offset, err
}

// fetched is the response for one partition.
type fetched struct {
	topics.Fetched
	from    int64
	records []numbered
}

// numbered is a record with its offset.
type numbered struct {
	offset  int64
	payload string
}

// take adds every record that a consumer finds in what a fetch emits, whichever offset it asked for.
func (f *fetched) take(p *process, r *topic.Record) {
	p.progressed("record fetched")
	if r.Packed != nil {
		p.hit("packed batch fetched")
	} else if r.Codec != records.Uncompressed {
		p.hit("packed batch fetched as rows")
	}
	recordstest.Each((*records.Record)(r), func(r *records.Record) {
		p.sim.check.equalsSource((*topic.Record)(r))
		f.records = append(f.records, numbered{r.Offset, payloadIn((*topic.Record)(r))})
	})
}

// skipsTo returns where the consumer continues, if that is not after the last record.
func (f *fetched) skipsTo() (int64, bool) {
	if f.AtEnd {
		return f.End, true
	}
	return f.Resume, f.Resume > 0
}

// sendFetch uses read_committed in a run with transactions.
func (c *topicClient) sendFetch(part topics.Partition, from int64, maxBytes int, others ...topics.FetchPartition) (fetched, error) {
	return c.fetchIsolated(part, from, maxBytes, c.p.sim.cfg.transacts(), others...)
}

func (c *topicClient) fetchIsolated(part topics.Partition, from int64, maxBytes int, committed bool, others ...topics.FetchPartition) (fetched, error) {
	s, wait := c.p.sim, c.upTo(500*time.Millisecond)
	return send(c, "fetch", streamOf(part), func(ctx context.Context, t *topicServer) (f fetched, _ error) {
		check := s.check.beginIsolated(part)
		result := t.topics().Fetch(ctx, topics.FetchRequest{
			Partitions: append([]topics.FetchPartition{{Partition: part, Offset: from, MaxBytes: maxBytes}}, others...),
			MinBytes:   1, MaxBytes: maxBytes, MaxWait: wait,
			Committed: committed, Emit: func(i int, r *topic.Record) {
				if i == 0 {
					f.take(t.p, r)
				}
			},
		})
		if f.Fetched, f.from = result[0], from; s.cfg.Hooks.Fetched != nil {
			s.cfg.Hooks.Fetched(&f.Fetched)
		}
		s.check.update(func() {
			for _, r := range f.records {
				s.check.returned("a fetch", check.began, s.model.byPayload[r.payload])
			}
		})
		if f.Err == nil && s.cfg.transacts() && t.p.alive() {
			check.fetch(&f, committed)
		}
		return f, f.Err
	})
}

// fetch advances a position, and reports whether it is at the partition's end.
func (c *topicClient) fetch(part topics.Partition, at *position, maxBytes int, others ...topics.FetchPartition) (atEnd bool, _ error) {
	s := c.p.sim
	before := s.check.topicNow(part.Topic)
	f, err := c.sendFetch(part, at.offset, maxBytes, others...)
	if err == nil {
		*at = s.check.fetched(part, before, *at, &f)
		return at.offset == f.End, nil
	}
	if s.check.fetchFailed(part, before, *at, err); !errors.Is(err, topics.ErrOffsetRange) {
		return false, err
	}
	c.p.hit("group reset")
	first, err := c.earliest(part)
	if err == nil {
		*at = *first
	}
	return false, err
}

// drain reads each partition to its end, from the group's commit and from where its last consumer was.
func (c *topicClient) drain() error {
	k := c.p.sim.check
	for _, part := range partitions {
		state := k.topicNow(part.Topic)
		if !state.live() {
			continue
		}
		last, consumed := k.topics.reached[part]
		at, err := c.resume(part)
		if err == nil {
			err = c.readToEnd(part, *at)
		}
		if err == nil {
			k.startsAt(part, state, math.MaxInt64)
			err = c.readAllCommitted(part)
		}
		if consumed && err == nil && last.life == state.life {
			err = c.readToEnd(part, last)
		}
		if err != nil && (!errors.Is(err, coldload.ErrLost) || !k.excusedByLostObject()) {
			return fmt.Errorf("read %s: %w", streamOf(part), err)
		}
	}
	return nil
}

func (c *topicClient) readToEnd(part topics.Partition, at position) error {
	for range 50 { // only a gap or a reset ends a response early
		if atEnd, err := c.fetch(part, &at, 1<<20); atEnd || err != nil {
			return err
		}
	}
	c.p.sim.check.violated(ruleOffset, "a consumer of %s stays at offset %d, before the end", streamOf(part), at.offset)
	return nil
}

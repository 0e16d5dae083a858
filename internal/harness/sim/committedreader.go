package sim

import (
	"context"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// readAtLeader makes one read of a partition, mostly near its end, where transactions are open.
func (c *topicClient) readAtLeader() {
	part := partitions[c.rng.IntN(len(partitions))]
	from := c.p.sim.check.drawStart(part, c.rng)
	switch n := c.rng.IntN(8); { // the checks are in the calls, and the next turn follows any error
	case n < 3:
		_, _ = c.fetchIsolated(part, from.offset, 150+c.rng.IntN(2000), n > 0)
	case n < 5:
		_ = c.listStable(part)
	default:
		r := drawNativeRead(part, from, c.rng)
		_ = c.do(string(r.kind), streamOf(part), r.run)
	}
}

// drawStart returns an empty entry for the start of the partition.
func (k *checker) drawStart(part topics.Partition, rng *rand.Rand) entry {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	entries := k.topics.entries[streamOf(part)]
	if i := len(entries) - 1 - rng.IntN(8<<rng.IntN(4)); i >= 0 {
		return *entries[i]
	}
	return entry{}
}

func (c *topicClient) listStable(part topics.Partition) error {
	return c.do("stable offset", streamOf(part), func(ctx context.Context, t *topicServer) error {
		r, lookup := c.p.sim.check.beginIsolated(part), &topics.OffsetLookup{Partition: part, Timestamp: topics.Latest, Committed: true}
		if t.topics().ListOffsets(ctx, []*topics.OffsetLookup{lookup}); lookup.Err == nil && t.p.alive() {
			r.update(func() { r.stableAt(lookup.Offset) })
		}
		return lookup.Err
	})
}

// runCommittedReader reads partitions without their leaders, at times for longer than an abort is kept.
func (p *process) runCommittedReader() {
	st, err := p.newStack(broker.RoleReader, nil)
	if err != nil {
		p.sim.check.violated(ruleStart, "%s: %v", p.name, err)
		return
	}
	for c := p.topicClient(); p.pause(p.ctx, c.upTo(15*time.Second)); {
		part := partitions[c.rng.IntN(len(partitions))]
		r := drawNativeRead(part, p.sim.check.drawStart(part, c.rng), c.rng)
		if c.rng.IntN(4) == 0 {
			r.pause = c.upTo(time.Minute)
		}
		ctx, cancel := context.WithTimeout(p.ctx, r.pause+5*time.Second+c.upTo(5*time.Second))
		if st.Broker.Refresh(ctx) == nil {
			_ = r.run(ctx, &topicServer{p: p, stack: st}) // it checks what it got
		}
		cancel()
	}
}

// nativeKind is a way to read a partition without Kafka's protocol.
type nativeKind string

const (
	nativeStream nativeKind = "stream read"
	nativeShard  nativeKind = "shard read"
	nativePrefix nativeKind = "prefix read"
	nativeFollow nativeKind = "follower"
	nativeCursor nativeKind = "cursor"
)

type nativeRead struct {
	kind  nativeKind
	part  topics.Partition
	shard segment.Chain
	broker.Range
	pause time.Duration // after the first row
}

func drawNativeRead(part topics.Partition, from entry, rng *rand.Rand) nativeRead {
	r := nativeRead{part: part, shard: from.shard, Range: broker.Range{Limit: 1 + rng.IntN(20)}}
	if r.kind = []nativeKind{nativeStream, nativeShard, nativePrefix, nativeFollow, nativeCursor}[rng.IntN(5)]; r.kind != nativePrefix && r.kind != nativeCursor {
		r.From = from.pos
	}
	return r
}

func (r nativeRead) cursor() streamops.CursorID {
	return streamops.CursorID{Stream: streamOf(r.part), Name: "committed"}
}

func (r nativeRead) rows(ctx context.Context, s *broker.Session) (rows iter.Seq2[broker.Row, error]) {
	switch {
	case r.kind == nativeShard && r.shard.Epoch != 0:
		_, rows = s.ReadShard(ctx, broker.ShardRef{Epoch: r.shard.Epoch, Shard: r.shard.Shard}, r.Range)
	case r.kind == nativePrefix:
		rows = s.ReadPrefix(ctx, broker.PrefixRead{Prefix: topic.DefaultPrefix.Streams(r.part.Topic), Published: true, ByChunk: true})
	case r.kind == nativeFollow:
		rows = s.FollowRows(ctx, streamOf(r.part), r.Range, func(broker.Start) {})
	case r.kind == nativeCursor:
		rows = s.PullCursor(ctx, r.cursor(), r.Range, 0)
	default:
		_, rows = s.Read(ctx, streamOf(r.part), r.Range)
	}
	return rows
}

func (r nativeRead) run(ctx context.Context, t *topicServer) error {
	check, last := t.p.sim.check.beginIsolated(r.part), broker.Position{}
	for row, err := range r.rows(ctx, t.session()) {
		if err != nil || !t.p.alive() {
			return err
		}
		if row.Stream != streamOf(r.part) {
			continue
		}
		check.nativeRow(r.kind, r.From, &row)
		if last = (broker.Position{Pos: row.Token().Pos()}); row.Term != 0 {
			last.Token = new(row.Token())
		}
		if r.From = last.Pos.Next(); r.pause > 0 {
			t.p.pause(ctx, r.pause)
			r.pause = 0
		}
	}
	if r.Limit == 0 {
		check.update(func() { check.omits(string(r.kind), true, func(e *entry) bool { return !e.pos.Less(r.From) }) })
	}
	if r.kind != nativeCursor || last.Pos.Seq == 0 {
		return nil
	}
	_, err := t.session().AckCursor(ctx, r.cursor(), last)
	return err
}

// readAllCommitted follows the end of all transactions, so it must get every committed record.
func (c *topicClient) readAllCommitted(part topics.Partition) error {
	if !c.p.sim.cfg.transacts() {
		return nil
	}
	err := c.do("read all", streamOf(part), nativeRead{kind: nativeStream, part: part}.run)
	if chainread.IsAny(err, catalog.ErrNotFound, coldload.ErrDeleted) {
		return nil
	}
	return err
}

package transactions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// A database failover can lose acknowledged requests. Their producer would then commit only the rest of its
// transaction, so it is fenced. A coordinator that has outlived the failover knows which producers those are.

// lostIn reports whether a stored record lacks requests that the database has acknowledged to this process.
func (k *knownID) lostIn(p *txn.Producer, now time.Time) bool {
	mayHaveExpired := now.Sub(k.Updated) > IDRetention
	mayBePruned := now.Sub(k.Updated) > pruneAfter && k.SingleUse()
	if !k.Exists() || mayHaveExpired || mayBePruned {
		return false
	}
	wentBack := p.Serial < k.Serial || p.Number < k.Number
	if wentBack {
		return true
	}
	if p.ProducerID != k.ProducerID {
		return false // the epochs of different producer IDs cannot be compared
	}
	if p.Epoch != k.Epoch {
		return p.Epoch < k.Epoch
	}
	// A timeout after the failover raises the Serial, and may repeat the epoch of a lost request.
	// The two epochs then differ only in who may ask for them.
	return !sameIdentity(p.Previous, k.Previous)
}

func sameIdentity(a, b *txn.Identity) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

// fenceLost fences a producer whose stored record lacks requests. last is what it was last told.
// The evidence is stored first, because nobody can find it after the fencing.
func (c *Coordinator) fenceLost(ctx context.Context, b *batch, p *txn.Producer, last txn.Identity) error {
	alreadyReported := slices.ContainsFunc(b.fenced, func(f fencing) bool { return f.cause == txn.RequestsLost })
	if !alreadyReported {
		detail := fmt.Sprintf("acknowledged requests of transactional ID %q are missing", last.ID)
		if err := c.broker.Parts().Streams.ReportLostCommits(ctx, detail); err != nil {
			return err
		}
	}
	_ = b.fenceFatally(p, last, txn.RequestsLost) // its requests get that error from the record
	return nil
}

// fenceAllLost fences those producers without waiting for their next request, which may go to a later
// coordinator. It checks each lane once per session. Calls must not overlap.
func (c *Coordinator) fenceAllLost(ctx context.Context, session catalog.Session) (failures error) {
	for i := range c.lanes {
		if c.checked[i] == session {
			continue
		}
		if err := c.rereadKnown(ctx, &c.lanes[i], session); err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		c.checked[i] = session
	}
	return failures
}

// rereadKnown applies fenceLost to the cached IDs that need it, and then tells later coordinators so.
func (c *Coordinator) rereadKnown(ctx context.Context, l *lane, session catalog.Session) error {
	markChecked := func(b *batch, _ *txn.Producer) error {
		if b.Head.Session == session && !b.missedChange() {
			b.MarkChecked()
		}
		return nil
	}
	var requests []*request
	err := l.turn.with(ctx, func() error {
		for _, id := range slices.Sorted(maps.Keys(l.known)) {
			requests = append(requests, &request{id: id, apply: func(*batch, *txn.Producer) error { return nil }})
		}
		if l.watch.log.Exists() {
			requests = append(requests, &request{apply: markChecked})
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.writeInPages(ctx, l, requests)
}

// watch is the last term in which this process saw a lane free of doubt.
type watch struct {
	log broker.Log
	// trusted is the lane's server at that time, if the change to it was unchecked and taken to be lossless.
	trusted *lostcommits.Server
}

// watchSince starts the watch at this process's takeover, which may precede a failover that its first batch follows.
func (l *lane) watchSince(t txn.Takeover) {
	ownTerm := t.Epoch == l.loaded.Chain().Epoch && t.Term == l.loaded.Term()
	if ownTerm {
		l.watch = watch{l.loaded, t.Trusted}
	}
}

// updateWatch follows a batch that the catalog has confirmed.
func (b *batch) updateWatch() {
	l := b.lane
	if !b.Unchecked() {
		l.watch = watch{log: l.loaded}
	} else if !b.InDoubt() && l.watch.log != l.loaded {
		l.watch = watch{l.loaded, new(b.Head.Server)}
	}
}

// missedChange reports whether only an earlier coordinator could tell if a change of the session has
// lost requests. One that has held the lane since before the change has seen them all.
func (b *batch) missedChange() bool {
	if !b.Unchecked() {
		return false
	}
	w := b.lane.watch
	if w.log != b.lane.loaded {
		return true
	}
	if w.trusted == nil {
		return false
	}
	cameAfterChange := w.trusted.Session == b.Head.Session
	lossFound := w.trusted.LossFoundIn != b.Head.LossFoundIn
	return cameAfterChange || lossFound
}

// unchecked reports whether a record is from before such a change.
func (b *batch) unchecked(p *txn.Producer) bool {
	known := b.lane.known[p.ID]
	alreadyVerified := known != nil && known.vouched && known.Serial == p.Serial
	writtenSinceChange := p.Session == b.Head.Session
	if !p.Exists() || alreadyVerified || writtenSinceChange {
		return false
	}
	return b.missedChange()
}

// inDoubt reports whether a record may lack requests that only an earlier coordinator saw.
func (b *batch) inDoubt(p *txn.Producer) bool { return b.Doubts(p) && b.unchecked(p) }

// readLosses reads what is known about lost commits and rows, if a request depends on an earlier
// session. Evidence can arrive at any time, so none of this is cached.
func (c *Coordinator) readLosses(ctx context.Context, b *batch, requests []*request) error {
	needsShards := slices.ContainsFunc(requests, func(r *request) bool { return r.commits && b.spansFailover(b.producers[r.id]) })
	needsRule := slices.ContainsFunc(requests, func(r *request) bool { return b.unchecked(b.producers[r.id]) })
	if !needsShards && !needsRule {
		return nil
	}
	rule, err := txn.ReadRule(ctx, c.broker.Catalog(), b.Head.Session)
	if err != nil {
		return err
	}
	b.NoteEvidence(rule.Server)
	if needsShards {
		b.shards, err = c.readShardStates(ctx, b.Head.Session)
	}
	return err
}

// A failover can also lose mirrored rows, which then exist only on their owner's disk. A transaction that
// was open at that time commits once they are published, and is aborted if the owner is replaced first.

// shardStates is what is known about the rows from before the current database session.
type shardStates struct {
	unverified []segment.Chain
	losses     []txn.SuspectShard

	prefix topic.Prefix
	epoch  segment.Epoch
	shards uint32
}

// spansFailover reports whether the transaction that p commits may have rows from an earlier
// database session. Such a commit needs the shardStates.
func (b *batch) spansFailover(p *txn.Producer) bool {
	running, _ := b.Head.Find(p.Number)
	return running.Incomplete
}

func (c *Coordinator) readShardStates(ctx context.Context, session catalog.Session) (*shardStates, error) {
	prefix, err := c.broker.TopicPrefix(ctx)
	if err != nil {
		return nil, err
	}
	table := c.broker.Catalog().Mirror()
	ctx, current := catalog.Within(ctx, session), c.broker.As(broker.Caller{})
	s := &shardStates{prefix: prefix, epoch: current.Epoch(), shards: current.Shards()}
	if table.Known() == mirrortable.Enabled { // otherwise nobody retires the mark of a dead writer
		if s.unverified, err = stranded.UnverifiedChains(ctx, c.broker.Catalog()); err != nil {
			return nil, err
		}
	}
	// The losses are read second, because a takeover turns an unverified chain into one.
	s.losses, err = txn.ReadLosses(ctx, c.broker.State())
	return s, err
}

// checkRows returns nil once a failover cannot have lost rows of p's transaction, and fences p if it may have.
func (b *batch) checkRows(p *txn.Producer) error {
	if !b.spansFailover(p) {
		return nil
	}
	for _, suspect := range b.shards.losses {
		beganBeforeLoss := p.Number < suspect.Next[p.Number.Lane()]
		if !beganBeforeLoss {
			continue
		}
		if b.shards.includes(p, suspect.Shard, suspect.Shards) {
			return b.fence(p, txn.RowsInDoubt)
		}
	}
	for _, chain := range b.shards.unverified {
		precedesTransaction := chain.Epoch < p.LogEpoch
		if precedesTransaction {
			continue
		}
		shardCountUnknown := chain.Epoch != b.shards.epoch
		if shardCountUnknown || b.shards.includes(p, chain.Shard, b.shards.shards) {
			return awaitedShardError(chain.Shard)
		}
	}
	return nil
}

// awaitedShardError is retried like broker.ErrBusy.
type awaitedShardError segment.Shard

func (e awaitedShardError) Error() string {
	return fmt.Sprintf("the database may have lost commits, and the commit waits until the writer of shard %d has uploaded its earlier rows; retry, and restart that writer if it is down", uint32(e))
}

func (awaitedShardError) Unwrap() error { return broker.ErrBusy }

// includes reports whether p's transaction has a partition in one of so many shards.
func (s *shardStates) includes(p *txn.Producer, shard segment.Shard, shards uint32) bool {
	for _, t := range p.Topics {
		for partition := range t.After {
			if segment.ShardOf(s.prefix.Stream(t.Name, partition), shards) == shard {
				return true
			}
		}
	}
	return false
}

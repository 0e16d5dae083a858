package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// Commit is a request to store offsets. A caller that is not a member has a negative Generation.
type Commit struct {
	membership.Identity
	Generation int32 // under the consumer protocol, the member's epoch
	Offsets    []PartitionOffset
	// TopicIDs has the ID that each topic must have, if the client knows it.
	TopicIDs map[string]topics.UUID
	// ClassicOnly means that the response cannot report the errors of the consumer protocol.
	ClassicOnly bool
	// Retention keeps the group's offsets for longer than the writer would.
	Retention time.Duration
	// Transaction is nil for a commit that takes effect at once.
	Transaction *Transaction
	// ImportSources is empty, unless an importer commits. Each topic must then be being copied from its
	// source, and no member may subscribe to it. The offsets are in the journal on return.
	ImportSources map[string]string

	pending txn.Pending
}

// CommitOffsets stores offsets in one transaction, and returns an error or nil for each. If the
// whole commit fails, the results may be missing.
//
// The auditor copies most commits to the bucket's journal later, so a rebuild can restore older ones,
// which repeats records. Two kinds are there on return, because losing them could skip records: a
// partition's first commit, and one that moves a group without members back.
func (s *Session) CommitOffsets(ctx context.Context, name string, c Commit) ([]error, error) {
	grant, err := s.checkCoordinator(ctx, toConsume, name)
	if err != nil {
		return nil, err
	}
	partitions := make([]topics.Partition, len(c.Offsets))
	for i := range c.Offsets {
		partitions[i] = c.Offsets[i].Partition
	}
	t, err := s.checkTargets(ctx, grant, partitions, c.TopicIDs)
	if err != nil || len(t.names) == 0 {
		return t.results, err
	}
	if c.imported() && !s.refuseImports(ctx, &c, &t, t.topics) {
		return t.results, nil
	}
	if c.Transaction != nil {
		if c.pending, err = s.readPending(ctx, name, c.Transaction.Identity); err != nil {
			return t.results, err
		}
	}
	g, err := s.openGroup(ctx, name, c.Generation < 0)
	if errors.Is(err, ErrNoGroup) {
		err = fmt.Errorf("%w: %w", err, membership.ErrGeneration)
	}
	if err != nil {
		return t.results, err
	}
	if c.Generation < 0 && !c.imported() {
		s.positions.refuseContinued(name, c.Offsets, &t)
	}
	err = journal.BatchUnderLock(ctx, func(batch context.Context) error {
		return retryRaces(ctx, func() error { return s.storeCommit(ctx, batch, g, &c, &t) })
	})
	if err == nil && c.Generation < 0 {
		s.positions.note(name, c.Offsets, &t)
	}
	return t.results, err
}

// storeCommit writes in the journal's batch only if it must.
func (s *Session) storeCommit(ctx, batch context.Context, g *loadedGroup, commit *Commit, t *offsetTargets) error {
	// The check is made in turn, so that no later generation gets its assignments before the write.
	release, err := g.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	if commit.Transaction != nil {
		if err := commit.Transaction.Admit(ctx, commit.pending, g.log); err != nil {
			return err
		}
	}
	if err := s.noteCommitted(ctx, g, t); err != nil {
		return err
	}
	if err := s.checkSender(ctx, g, commit, t); err != nil {
		return err
	}
	stored, err := s.liveOffsets(ctx, g.name, t)
	if err == nil && !commit.imported() {
		err = s.refuseOldPositions(ctx, g, commit.Offsets, stored, t.results)
	}
	if err != nil {
		return err
	}
	for i, o := range commit.Offsets {
		if t.results[i] == nil && utf8.RuneCount(o.Metadata) > maxOffsetMetadata {
			t.results[i] = ErrOffsetMetadata
		}
	}
	if commit.Transaction != nil {
		return s.storePending(ctx, batch, g, commit, t, stored)
	}
	if err := s.extendRetention(ctx, g, commit.Retention); err != nil {
		return err
	}
	changed, urgent := applyCommit(stored, commit, t.results, g.head.Order)
	if urgent {
		return s.writeJournaled(batch, g, t, changed)
	}
	if err := s.resumeJournal(batch, g, t); err != nil {
		return err
	}
	if len(changed) > 0 {
		s.unjournaled.Store(true)
	}
	return s.writeOffsets(ctx, g, changed)
}

// extendRetention has its own write, because a commit that repeats its offsets makes none. The turn is held.
func (c *Coordinator) extendRetention(ctx context.Context, g *loadedGroup, requested time.Duration) error {
	before := g.head.Retention
	if requested <= before {
		return nil
	}
	g.head.Retention = requested
	err := c.writeGroup(ctx, g)
	if err != nil {
		g.head.Retention = before
	}
	return err
}

// writeJournaled is writeOffsets in the journal's batch.
func (c *Coordinator) writeJournaled(batch context.Context, g *loadedGroup, t *offsetTargets, changed map[string]groupOffsets, more ...catalog.StateChange) error {
	g.journaled = false // the topics may be new to the group
	err := c.resumeJournal(batch, g, t)
	if g.journaled = false; err != nil {
		return err
	}
	return c.writeOffsets(batch, g, changed, more...)
}

// resumeJournal completes the failed requests that this one may repeat. That includes the creation
// of its topics, without which a rebuild would not apply the offsets. The turn is held.
func (c *Coordinator) resumeJournal(batch context.Context, g *loadedGroup, t *offsetTargets) error {
	if g.journaled {
		return nil
	}
	found, own := false, topic.CommitKey(g.name, "")
	err := journal.Resume(batch, c.broker.State(), func(key string) bool {
		if g.head.Order != 0 && key == groupKey(groupHeadsPrefix, g.name) {
			found = true
			return true
		}
		name, ok := strings.CutPrefix(key, topic.TopicKeys)
		if strings.HasPrefix(key, own) {
			_, name = topic.SplitCommitKey(key)
			found, ok = true, true
		}
		return ok && slices.Contains(t.names, name)
	})
	g.journaled = err == nil && !found
	return err
}

func (c *Commit) imported() bool { return len(c.ImportSources) > 0 }

func (s *Session) checkSender(ctx context.Context, g *loadedGroup, c *Commit, t *offsetTargets) error {
	if c.imported() {
		return s.checkImported(ctx, g, c, t)
	}
	return g.with(func(m *membership.Group, now time.Time) error { return c.check(m, now, t) })
}

func (c *Commit) check(m *membership.Group, now time.Time, t *offsetTargets) error {
	if c.Transaction != nil && c.Generation < 0 && c.Identity == (membership.Identity{}) {
		return nil // producers before KIP-447 do not name the member
	}
	switch err := c.checkMember(m, now, t); {
	case c.Transaction != nil && errors.Is(err, membership.ErrRebalancing):
		return nil // the partition's next consumer waits for a stable offset
	case c.Transaction != nil && errors.Is(err, membership.ErrStaleEpoch):
		return membership.ErrGeneration
	default:
		return err
	}
}

func (c *Commit) checkMember(m *membership.Group, now time.Time, t *offsetTargets) error {
	if m.Classic() {
		return m.CheckCommit(now, c.Identity, c.Generation)
	}
	if sender, ok := m.Member(c.MemberID); ok && c.ClassicOnly && !sender.Classic() {
		return ErrCommitVersion
	}
	var partitions []membership.Partition
	for i, o := range c.Offsets {
		if t.results[i] == nil {
			partitions = append(partitions, membership.Partition{Topic: membership.TopicID(t.topics[o.Topic].UUID()), Index: o.Index})
		}
	}
	return m.CheckCommit(now, c.Identity, c.Generation, partitions...)
}

// applyCommit returns the records that a commit changes, and whether it must be journaled at once.
func applyCommit(stored map[string]groupOffsets, c *Commit, results []error, lastPending int64) (changed map[string]groupOffsets, journalNow bool) {
	changed = map[string]groupOffsets{}
	for i, o := range c.Offsets {
		was, known := stored[o.Topic].Partitions[o.Index]
		if o.Order, o.Transaction, o.Plain = was.Order, 0, nil; was.Transaction != 0 || lastPending > was.Order {
			o.Order = max(lastPending, was.Order) + 1
		}
		unchanged := known && was.Order == o.Order && was.Offset == o.Offset && was.LeaderEpoch == o.LeaderEpoch && slices.Equal(was.Metadata, o.Metadata)
		if results[i] != nil || unchanged && !c.imported() {
			continue
		}
		journalNow = journalNow || c.imported() || !known || c.Generation < 0 && o.Offset < was.Offset
		stored[o.Topic].set(o.Index, o.CommittedOffset)
		changed[o.Topic] = stored[o.Topic]
	}
	return changed, journalNow
}

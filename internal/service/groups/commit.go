package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/group"
	"github.com/strandline/strandline/internal/service/topics"
	"github.com/strandline/strandline/internal/state/journal"
)

// Commit is a request to store offsets. A caller that is not a member has a negative Generation.
type Commit struct {
	group.Identity
	Generation int32 // under the consumer protocol, the member's epoch
	Offsets    []PartitionOffset
	// TopicIDs has the ID that each topic must have, if the client knows it.
	TopicIDs map[string]topics.UUID
	// ClassicOnly means that the response cannot report the errors of the consumer protocol.
	ClassicOnly bool
}

// CommitOffsets stores offsets in one transaction, and returns an error or nil for each. If the
// whole commit fails, the results may be missing.
//
// The auditor copies most commits to the bucket's journal later, so a rebuild can restore older ones,
// which repeats records. Two kinds are there on return, because losing them could skip records: a
// partition's first commit, and one that moves a group without members back.
func (s *Session) CommitOffsets(ctx context.Context, name string, c Commit) ([]error, error) {
	r, err := s.checkCoordinator(ctx, access.Read, name)
	if err != nil {
		return nil, err
	}
	partitions := make([]topics.Partition, len(c.Offsets))
	for i := range c.Offsets {
		partitions[i] = c.Offsets[i].Partition
	}
	t, err := s.checkTargets(ctx, r, access.Read, partitions, c.TopicIDs)
	if err != nil || len(t.names) == 0 {
		return t.results, err
	}
	g, err := s.openGroup(ctx, name, c.Generation < 0)
	if errors.Is(err, ErrNoGroup) {
		err = fmt.Errorf("%w: %w", err, group.ErrGeneration)
	}
	if err != nil {
		return t.results, err
	}
	if c.Generation < 0 {
		s.positions.refuseContinued(name, c.Offsets, &t)
	}
	var journaled map[string]int64
	err = journal.BatchUnderLock(ctx, func(batch context.Context) (err error) {
		journaled, err = s.storeCommit(ctx, batch, g, &c, &t)
		return err
	})
	if err == nil {
		if s.noteJournaled(journaled); c.Generation < 0 {
			s.positions.note(name, c.Offsets, &t)
		}
	}
	return t.results, err
}

// storeCommit writes in the journal's batch if it must, and then returns the entries of unjournaled
// that the batch settles.
func (c *Coordinator) storeCommit(ctx, batch context.Context, g *loadedGroup, commit *Commit, t *offsetTargets) (map[string]int64, error) {
	// The check is made in turn, so that no later generation gets its assignments before the write.
	release, err := g.takeTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := c.noteCommitted(ctx, g, t); err != nil {
		return nil, err
	}
	if err := g.with(func(m *group.Group, now time.Time) error { return commit.check(m, now, t) }); err != nil {
		return nil, err
	}
	stored, err := c.liveOffsets(ctx, g.name, t)
	if err == nil {
		err = c.refuseOldPositions(ctx, g, commit.Offsets, stored, t.results)
	}
	if err != nil {
		return nil, err
	}
	changed, urgent := applyCommit(stored, commit, t.results)
	due := c.dueForJournal(g.name, t.names)
	if len(due) == 0 && !urgent {
		return nil, c.writeOffsets(ctx, g, changed)
	}
	for key := range due {
		_, name := splitOffsetsKey(key)
		changed[name] = stored[name]
	}
	if err = c.writeOffsets(batch, g, changed); urgent && !errors.Is(err, journal.ErrUnchecked) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.urgentCommits++
		for name := range changed {
			due[offsetsKey(g.name, name)] = c.urgentCommits
		}
		maps.Copy(c.unjournaled, due)
	}
	return due, err
}

func (c *Coordinator) dueForJournal(name string, topics []string) map[string]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	due := map[string]int64{}
	for _, own := range topics {
		if key := offsetsKey(name, own); c.unjournaled[key] != 0 {
			due[key] = c.unjournaled[key]
		}
	}
	return due
}

func (c *Coordinator) noteJournaled(settled map[string]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, commit := range settled {
		if c.unjournaled[key] == commit {
			delete(c.unjournaled, key)
		}
	}
}

// forgetDeleted drops those of some entries of unjournaled whose groups are not in a later listing.
func (c *Coordinator) forgetDeleted(heads []groupHead, entries map[string]int64) {
	maps.DeleteFunc(entries, func(key string, _ int64) bool {
		name, _ := splitOffsetsKey(key)
		return slices.ContainsFunc(heads, func(h groupHead) bool { return h.name == name })
	})
	c.noteJournaled(entries)
}

func (c *Commit) check(m *group.Group, now time.Time, t *offsetTargets) error {
	if m.Classic() {
		return m.CheckCommit(now, c.Identity, c.Generation)
	}
	if sender, ok := m.Member(c.MemberID); ok && c.ClassicOnly && !sender.Classic() {
		return ErrCommitVersion
	}
	var partitions []group.Partition
	for i, o := range c.Offsets {
		if t.results[i] == nil {
			partitions = append(partitions, group.Partition{Topic: group.TopicID(t.topics[o.Topic].UUID()), Index: o.Index})
		}
	}
	return m.CheckCommit(now, c.Identity, c.Generation, partitions...)
}

// applyCommit returns the records that a commit changes, and whether it must be journaled at once.
func applyCommit(stored map[string]groupOffsets, c *Commit, results []error) (changed map[string]groupOffsets, journalNow bool) {
	changed = map[string]groupOffsets{}
	for i, o := range c.Offsets {
		if results[i] == nil && utf8.RuneCount(o.Metadata) > maxOffsetMetadata {
			results[i] = ErrOffsetMetadata
		}
		was, known := stored[o.Topic].Partitions[o.Index]
		if results[i] != nil || known && was.Offset == o.Offset && was.LeaderEpoch == o.LeaderEpoch && slices.Equal(was.Metadata, o.Metadata) {
			continue
		}
		journalNow = journalNow || !known || c.Generation < 0 && o.Offset < was.Offset
		stored[o.Topic].Partitions[o.Index], changed[o.Topic] = o.CommittedOffset, stored[o.Topic]
	}
	return changed, journalNow
}

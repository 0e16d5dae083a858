package rebuild

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
)

// groupOffsets replays the records of group offsets as if only the restored transactions had committed.
type groupOffsets struct {
	view    *txn.View
	records map[string]topic.Commits
}

// restoreOffsets applies the cut's offsets at their place in the journal, so that later resets and deletions hold.
func (r *run) restoreOffsets(entries []journalEntry, o *outcomes) error {
	g := groupOffsets{o.view(o.chosen), map[string]topic.Commits{}}
	before := slices.IndexFunc(entries, func(e journalEntry) bool {
		return cmp.Or(cmp.Compare(uint64(e[0].Revision), o.chosen.history/2), cmp.Compare(e[0].N, o.chosen.Seen)) > 0
	})
	if before < 0 {
		before = len(entries)
	}
	inCut := map[string]bool{}
	err := cmp.Or(
		slices.Concat(entries[:before]...).decode(g.replay),
		o.chosen.entry.decode(func(rec *journal.Record) {
			for _, s := range rec.Offsets {
				inCut[string(s.Key)] = true
				g.commit(s)
			}
		}),
		slices.Concat(entries[before:]...).decode(g.replay),
	)
	for key, c := range g.records {
		if _, exists := r.state[key]; !exists && !inCut[key] {
			continue
		}
		if delete(r.state, key); len(c.Partitions) > 0 {
			r.state[key] = c.Put(key).Value
		}
		if slices.ContainsFunc(slices.Collect(maps.Values(c.Partitions)), func(o topic.CommittedOffset) bool { return o.Transaction != 0 }) {
			r.state[txn.OffsetKey(key)] = r.state[key]
		}
	}
	return err
}

// held returns the offsets so far, unless they are those of another topic of the same name.
func (g groupOffsets) held(key, topicID string) map[int32]topic.CommittedOffset {
	if c := g.records[key]; c.TopicID == topicID {
		return c.Partitions
	}
	return nil
}

func (g groupOffsets) replay(rec *journal.Record) {
	for _, s := range rec.State {
		key := string(s.Key)
		if !strings.HasPrefix(key, topic.CommitKeys) {
			continue
		}
		c, ok := topic.DecodeCommits(s.Value)
		if !ok { // deleted, or left for its coordinator to report
			delete(g.records, key)
			continue
		}
		for i, o := range c.Partitions {
			if g.view.Of(txn.Number(o.Transaction)) == txn.Committed {
				continue
			}
			_, inMain := g.held(topic.CommitKey(topic.SplitCommitKey(key)), c.TopicID)[i]
			switch was, known := g.held(key, c.TopicID)[i]; {
			case known:
				c.Partitions[i] = was
			case o.Plain != nil && !inMain:
				c.Partitions[i] = topic.CommittedOffset{Offset: *o.Plain, LeaderEpoch: -1}
			default:
				delete(c.Partitions, i)
			}
		}
		g.records[key] = c
	}
}

// commit applies a record of the cut, except where a plain commit has followed.
func (g groupOffsets) commit(s journal.State) {
	c, ok := topic.DecodeCommits(s.Value)
	if !ok {
		return
	}
	for i, was := range g.held(string(s.Key), c.TopicID) {
		if o, committed := c.Partitions[i]; !committed || was.Transaction == 0 && was.Order >= o.Order {
			c.Partitions[i] = was
		}
	}
	g.records[string(s.Key)] = c
}

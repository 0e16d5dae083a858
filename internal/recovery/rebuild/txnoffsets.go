package rebuild

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// groupOffsets replays the records of group offsets as if only the restored transactions had committed.
type groupOffsets struct {
	view    *txn.View
	records map[string]topic.Commits
}

// cutRecord is a record of offsets, with the Seen of the newest cut that has it.
type cutRecord struct {
	journal.State
	seen uint64
}

// cutOffsets returns the records of the chosen cut, and those that it leaves to earlier ones, by key.
// After lost entries some may be outdated. Going back to an older cut would instead undo acknowledged commits.
func (r *run) cutOffsets(o *outcomes) (map[string]cutRecord, error) {
	records, cuts := map[string]cutRecord{}, append(slices.Clone(o.earlier), o.chosen)
	complete := true
	for i, c := range slices.Backward(cuts) {
		err := c.entry.decode(func(rec *journal.Record) {
			for _, s := range rec.Offsets {
				if _, newer := records[string(s.Key)]; !newer {
					records[string(s.Key)] = cutRecord{s, c.Seen}
				}
			}
		})
		if err != nil {
			return nil, err
		}
		if c.OffsetsSince == 0 {
			break
		}
		if i == 0 || cuts[i-1].Serial() < c.OffsetsSince {
			complete = false
		}
	}
	if !complete {
		r.caveat("Journal entries with offsets that transactions committed are missing. Some groups may have older offsets or none, and process records again. Check their offsets before you start them.")
	}
	return records, nil
}

// restoreOffsets applies each cut's offsets at their place in the journal, so that later resets and deletions hold.
func (r *run) restoreOffsets(entries []journalEntry, o *outcomes) error {
	inCuts, err := r.cutOffsets(o)
	if err != nil {
		return err
	}
	g := groupOffsets{o.view(o.chosen), map[string]topic.Commits{}}
	waiting := slices.SortedFunc(maps.Values(inCuts), func(a, b cutRecord) int { return cmp.Compare(a.seen, b.seen) })
	for _, e := range entries {
		generation := cmp.Compare(uint64(e[0].Revision), o.chosen.history/2)
		for len(waiting) > 0 && cmp.Or(generation, cmp.Compare(e[0].N, waiting[0].seen)) > 0 {
			g.commit(waiting[0].State)
			waiting = waiting[1:]
		}
		if err := g.dropDeleted(e); err != nil {
			return err
		}
		if err := e.decode(g.replay); err != nil {
			return err
		}
	}
	for _, rest := range waiting {
		g.commit(rest.State)
	}
	for key, c := range g.records {
		_, inCut := inCuts[key]
		if _, exists := r.state[key]; !exists && !inCut {
			continue
		}
		if delete(r.state, key); len(c.Partitions) > 0 {
			r.state[key] = c.Put(key).Value
		}
		if slices.ContainsFunc(slices.Collect(maps.Values(c.Partitions)), func(o topic.CommittedOffset) bool { return o.Transaction != 0 }) {
			r.state[txn.OffsetKey(key)] = r.state[key]
		}
	}
	return nil
}

// dropDeleted removes the records that a complete export omits. A restored bucket lacks their deletions.
func (g groupOffsets) dropDeleted(e journalEntry) error {
	if !journal.IsExport(e[0].Key) || !e.complete() {
		return nil
	}
	listed := map[string]bool{}
	err := e.decode(func(rec *journal.Record) {
		for _, s := range slices.Concat(rec.State, rec.Offsets) {
			listed[string(s.Key)] = true
		}
	})
	maps.DeleteFunc(g.records, func(key string, _ topic.Commits) bool { return !listed[key] })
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

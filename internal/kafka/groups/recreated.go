package groups

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// Most commits name their topic but not the topic's ID, so a position in a deleted topic would apply to
// the next one of that name. A group therefore remembers the IDs of the topics that it uses. When
// one changes, the members that had its partitions are evicted. Other clients, and those that
// commit an old position after they have joined again, can be recognised only by an offset beyond
// the partition's end, or by their connection (see positions).

// maxUsedTopics is how many topics a group remembers before it forgets the unassigned ones.
const maxUsedTopics = 1000

// usedTopic is a topic that a group was assigned or has committed in.
type usedTopic struct {
	ID string `json:"id"`
	// Recreated means that the group has also used an earlier topic of this name.
	Recreated bool `json:"recreated,omitempty"`
	// Assigned means that members have had its partitions, except for Omitted, which is sorted.
	Assigned bool    `json:"assigned,omitempty"`
	Omitted  []int32 `json:"omitted,omitempty"`

	partitions int32 // as of the last noteTopics
}

// noteTopics records the IDs of some topics. The turn is held.
func (g *loadedGroup) noteTopics(names []string, live map[string]topics.Definition) error {
	return g.with(func(m *membership.Group, now time.Time) error {
		if len(g.used) > maxUsedTopics {
			keep := slices.Sorted(slices.Values(append(m.AssignedTopics(), names...)))
			maps.DeleteFunc(g.used, func(name string, _ usedTopic) bool {
				_, found := slices.BinarySearch(keep, name)
				return !found
			})
		}
		m.EvictOutdated(now, func(name string) membership.TopicID { return membership.TopicID(live[name].UUID()) })
		for _, name := range names {
			if was, known := g.used[name]; live[name].ID != "" && live[name].ID != was.ID {
				g.usedChanged = true
				if g.used[name] = (usedTopic{ID: live[name].ID, Recreated: known}); known {
					m.Evict(now, name)
				}
			}
			if used, known := g.used[name]; known {
				used.partitions = live[name].Partitions
				g.used[name] = used
			}
		}
		return nil
	})
}

// refreshTopics is noteTopics with the catalog's current IDs.
func (c *Coordinator) refreshTopics(ctx context.Context, g *loadedGroup, names []string) error {
	live, err := c.liveTopics(ctx, names)
	if err != nil {
		return err
	}
	return g.noteTopics(names, live)
}

// changedTopics returns the used topics for which lookup has another ID. That may be the older one.
func (g *loadedGroup) changedTopics(lookup func(name string) topics.Definition) (names []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name, was := range g.used {
		if id := lookup(name).ID; id != "" && id != was.ID {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// watchTopics stops members that would keep fetching at their old positions. It makes no request
// unless a topic has changed.
func (c *Coordinator) watchTopics(ctx context.Context, g *loadedGroup) error {
	changed := g.changedTopics(c.topics.Cached)
	if len(changed) == 0 {
		return nil
	}
	release, err := g.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	return c.refreshTopics(ctx, g, changed)
}

// noteCommitted is noteTopics for a commit, which read its topics before it had the turn.
func (c *Coordinator) noteCommitted(ctx context.Context, g *loadedGroup, t *offsetTargets) error {
	lookup := func(name string) topics.Definition { return t.topics[name] }
	if err := c.refreshTopics(ctx, g, g.changedTopics(lookup)); err != nil {
		return err
	}
	if changed := g.changedTopics(lookup); len(changed) > 0 {
		return fmt.Errorf("topic %q was deleted during the commit: %w", changed[0], membership.ErrGeneration)
	}
	return g.noteTopics(t.names, t.topics)
}

// refuseOldPositions checks each partition's first commit in a recreated topic. The turn is held.
func (c *Coordinator) refuseOldPositions(ctx context.Context, g *loadedGroup, offsets []PartitionOffset, stored map[string]groupOffsets, results []error) error {
	prefix := c.broker.PrefixCache().Get()
	var reads errgroup.Group
	reads.SetLimit(measureAtOnce)
	for i, o := range offsets {
		if results[i] != nil || !g.used[o.Topic].Recreated || o.Offset <= 0 || stored[o.Topic].Partitions[o.Index].Offset > 0 {
			continue
		}
		reads.Go(func() error {
			end, err := c.topics.PartitionEnd(ctx, prefix, prefix.Stream(o.Topic, o.Index))
			if err == nil && o.Offset > end.Next {
				results[i] = oldPosition(o)
			}
			return err
		})
	}
	return reads.Wait()
}

package membership

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// clusterOf has the topics "t", "u" and so on, with these partition counts.
func clusterOf(counts ...int32) *Cluster {
	c := &Cluster{Topics: map[string]Topic{}}
	for i, n := range counts {
		c.Topics[string(rune('t'+i))] = Topic{TopicID{byte(i + 1)}, n}
	}
	return c
}

func threeRacks(_ string, index int32) string { return fmt.Sprint(index % 3) }

// reassign returns how many partitions the members have lost.
func reassign(s *Snapshot, c *Cluster) (moved int) {
	for i, target := range computeTargets(s, c) {
		_, lost := s.Members[i].Target.split(target.Has)
		moved, s.Members[i].Target = moved+len(lost), target
	}
	return moved
}

func TestUniformIsCompleteBalancedAndStable(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		c, s := clusterOf(1+r.Int32N(20), 1+r.Int32N(20), 1+r.Int32N(3)), &Snapshot{}
		if seed%2 == 0 {
			c.Rack = threeRacks
		}
		for range 8 {
			names := slices.DeleteFunc([]string{"t", "u", "v"}, func(string) bool { return r.IntN(3) == 0 })
			s.Members = append(s.Members[r.IntN(1+len(s.Members)/3):], Member{Subscription: Subscription{Topics: names, Rack: fmt.Sprint(r.IntN(4))}})
			if reassign(s, c); reassign(s, c) > 0 {
				t.Fatalf("seed %d: partitions moved without a change", seed)
			}
			for name, topic := range c.Topics {
				for index := range topic.Partitions {
					owners := slices.DeleteFunc(slices.Clone(s.Members), func(m Member) bool { return !m.Target.Has(Partition{topic.ID, index}) })
					for _, m := range s.Members {
						if slices.Contains(m.Topics, name) && (len(owners) != 1 || !slices.Contains(owners[0].Topics, name) || len(owners[0].Target) > len(m.Target)+1) {
							t.Fatalf("seed %d: %s/%d has the owners %+v; another subscriber has %d partitions", seed, name, index, owners, len(m.Target))
						}
					}
				}
			}
		}
	}
}

func TestUniformMovesOnlyWhatItMust(t *testing.T) {
	t.Parallel()
	member := Member{Subscription: Subscription{Topics: []string{"t"}}}
	c, s := clusterOf(10_000), &Snapshot{Members: slices.Repeat([]Member{member}, 99)}
	reassign(s, c)
	s.Members = append(s.Members, member)
	joined := reassign(s, c)
	s.Members = s.Members[1:]
	if left := reassign(s, c); joined != 100 || left != 0 {
		t.Errorf("a join moved %d partitions, and a leave %d others", joined, left)
	}
}

func TestAssignorsPreferTheLeadersRack(t *testing.T) {
	t.Parallel()
	for _, assignor := range []string{Uniform, Range} {
		c, s := clusterOf(12, 12), &Snapshot{}
		c.Rack = threeRacks
		for i := range int32(6) {
			s.Members = append(s.Members, Member{Subscription: Subscription{Topics: []string{"t", "u"}, Rack: threeRacks("", i), Assignor: assignor}})
			reassign(s, c)
		}
		for _, m := range s.Members {
			if len(m.Target) != 4 || m.Target.some(func(p Partition) bool { return threeRacks("", p.Index) != m.Rack }) {
				t.Errorf("%s gives rack %s %v", assignor, m.Rack, m.Target.ByTopic())
			}
		}
	}
}

func TestRangeAssignsTopicsAlike(t *testing.T) {
	t.Parallel()
	wants := Subscription{Topics: []string{"t", "u"}, Assignor: Range}
	s := &Snapshot{Members: []Member{{Identity: Identity{MemberID: "a"}, Subscription: wants}, {Identity: Identity{"z", "static"}, Subscription: wants}}}
	if reassign(s, clusterOf(3, 3)); !maps.Equal(s.Members[0].Target, Partitions{{TopicID{1}, 2}: 0, {TopicID{2}, 2}: 0}) {
		t.Error(s.Members[0].Target)
	}
}

func BenchmarkUniform(b *testing.B) {
	s := &Snapshot{Members: slices.Repeat([]Member{{Subscription: Subscription{Topics: []string{"t"}}}}, 1000)}
	for c := clusterOf(10_000); b.Loop(); {
		computeTargets(s, c)
	}
}

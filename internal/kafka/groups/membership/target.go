package membership

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

const (
	// A group of more than largeGroup members computes its targets at most once per assignEvery.
	largeGroup  = 100
	assignEvery = time.Second
	maxPattern  = 16 << 10
)

// Topic is a topic that can be assigned.
type Topic struct {
	ID         TopicID `json:"id"`
	Partitions int32   `json:"partitions"`
}

// Cluster is what assignments depend on. It never changes.
type Cluster struct {
	Topics map[string]Topic
	// Rack returns the rack of a partition's leader. It is nil if no leader has one.
	Rack func(topic string, index int32) string
	// Placement differs between clusters whose Rack differs.
	Placement string
	// ACLs limit the patterns of principals. Each change of them needs a new Cluster.
	ACLs *acl.Directory
}

func (c *Cluster) rack(topic string, index int32) string {
	if c.Rack == nil {
		return ""
	}
	return c.Rack(topic, index)
}

// Plan describes the target assignment of a group under the consumer protocol. Its maps are never modified.
type Plan struct {
	// Epoch is the group's epoch when the targets were computed.
	Epoch int32 `json:"epoch"`
	// Topics are the subscribed topics that exist.
	Topics map[string]Topic `json:"topics"`
	// Names also has the other topics that are still in a member's sets.
	Names map[TopicID]string `json:"names"`
	// Placement is the cluster's, if a member has a rack.
	Placement string `json:"placement,omitempty"`
}

// SetCluster gives later requests the current topics. A cluster must not be older than the one before.
func (g *Group) SetCluster(c *Cluster) { g.cluster = c }

// UsesRacks reports whether assignments depend on where the leaders are.
func (g *Group) UsesRacks() bool {
	return slices.ContainsFunc(g.members, func(m *member) bool { return m.Rack != "" })
}

// CompilePattern compiles a client's pattern. A name matches if FindString returns all of it.
func CompilePattern(pattern string) (*regexp.Regexp, error) {
	if len(pattern) > maxPattern {
		return nil, fmt.Errorf("%w: it is longer than %d bytes", ErrPattern, maxPattern)
	}
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPattern, err)
	}
	re.Longest()
	return re, nil
}

// match returns the readable topics whose whole name matches the pattern.
func (s *Subscription) match(c *Cluster) (names []string, _ error) {
	if s.Pattern == "" {
		return nil, nil
	}
	re, err := CompilePattern(s.Pattern)
	if err != nil {
		return nil, err
	}
	var rules *acl.Rules
	if s.followsACLs() {
		current := c.ACLs.Current()
		if current == nil { // the member keeps its topics until the ACLs are known
			return s.Matched, nil
		}
		rules = current.Rules
	}
	for name := range c.Topics {
		if re.FindString(name) == name && s.mayMatch(rules, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

func (s *Subscription) mayMatch(rules *acl.Rules, name string) bool {
	if s.followsACLs() {
		return rules.Allows(s.Principal, acl.Describe, acl.Resource{Type: acl.Topic, Name: name})
	}
	return s.Readable == nil || slices.ContainsFunc(s.Readable, func(p string) bool { return strings.HasPrefix(name+"/", p) })
}

// rematch applies the members' patterns to a new cluster.
func (g *Group) rematch() (changed bool) {
	matched := map[string][]string{}
	for _, m := range g.members {
		if m.Pattern == "" {
			continue
		}
		key := fmt.Sprintf("%q%q%#v", m.Pattern, m.Principal, m.Readable)
		if _, ok := matched[key]; !ok {
			matched[key], _ = m.match(g.cluster) // the pattern has compiled before
		}
		changed = changed || !slices.Equal(m.Matched, matched[key])
		m.Matched = matched[key]
	}
	return changed
}

// raiseEpoch starts a new epoch if the members have changed, or the cluster has in a way that affects them.
func (g *Group) raiseEpoch(changed bool) {
	if !changed && g.applied == g.cluster {
		return
	}
	if g.applied != g.cluster && g.rematch() {
		changed = true
	}
	if g.planTopics() || changed {
		g.generation = max(g.generation+1, 1)
		g.revision++
	}
}

// planTopics updates the plan from the subscriptions and the cluster.
func (g *Group) planTopics() (changed bool) {
	next := Plan{Epoch: g.plan.Epoch, Topics: map[string]Topic{}, Names: map[TopicID]string{}}
	var last []string
	for _, m := range g.members {
		if names := m.topics(); !slices.Equal(names, last) {
			last = names
			for _, name := range names {
				if t, ok := g.cluster.Topics[name]; ok {
					next.Topics[name], next.Names[t.ID] = t, name
				}
			}
		}
	}
	if !maps.Equal(next.Names, g.plan.Names) {
		for _, m := range g.members {
			for p := range m.Held().Union(m.Target) {
				next.Names[p.Topic] = g.plan.Names[p.Topic]
			}
		}
	}
	if g.UsesRacks() {
		next.Placement = g.cluster.Placement
	}
	changed = next.Placement != g.plan.Placement || !maps.Equal(next.Topics, g.plan.Topics)
	g.plan, g.applied = &next, g.cluster
	return changed
}

// retarget computes the targets of the group's epoch.
func (g *Group) retarget(now time.Time) {
	if g.plan.Epoch == g.generation || len(g.members) > largeGroup && now.Sub(g.planned) < assignEvery {
		return
	}
	for i, target := range computeTargets(new(g.Snapshot()), g.cluster) {
		g.members[i].Target = target
	}
	next := *g.plan
	next.Epoch = g.generation
	g.plan, g.planned = &next, now
	g.revision++
}

// EvictOutdated is Evict under the consumer protocol. It removes the members that hold a partition of
// a topic whose name now has another ID. current returns the zero ID if it knows none.
func (g *Group) EvictOutdated(now time.Time, current func(name string) TopicID) {
	if g.plan == nil {
		return
	}
	outdated := map[TopicID]bool{}
	for id, name := range g.plan.Names {
		if live := current(name); live != id && live != (TopicID{}) {
			outdated[id] = true
		}
	}
	if len(outdated) > 0 {
		g.dismiss(now, slices.DeleteFunc(slices.Clone(g.members), func(m *member) bool {
			return !m.Held().some(func(p Partition) bool { return outdated[p.Topic] })
		})...)
	}
}

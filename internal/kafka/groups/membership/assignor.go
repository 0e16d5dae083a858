package membership

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
)

// The assignors, by their names in Kafka. Both prefer a member in the rack of a partition's leader,
// as far as that keeps the balance.
const (
	// Uniform balances all partitions together, and moves few.
	Uniform = "uniform"
	// Range balances each topic. Topics with the same subscribers and partition count are assigned alike.
	Range = "range"
)

// Assignor returns the assignor that most members request.
func (s *Snapshot) Assignor() string {
	votes := map[string]int{}
	for i := range s.Members {
		votes[s.Members[i].Assignor]++
	}
	if votes[Range] > votes[Uniform] {
		return Range
	}
	return Uniform
}

// assignee is a member during an assignment.
type assignee struct {
	*Member
	load   int // in all pools
	target Partitions
}

// pool is the topics that have the same subscribers, so that their partitions are interchangeable.
type pool struct {
	members []*assignee
	topics  []string
	units   []unit
	quota   []int // how many units each member gets
}

// unit is partitions that are assigned together.
type unit struct {
	partitions []Partition
	rack       string
	previous   int // an index into the pool's members, or -1
}

// computeTargets returns the target assignment of each member.
func computeTargets(s *Snapshot, cluster *Cluster) []Partitions {
	members, targets := make([]*assignee, len(s.Members)), make([]Partitions, len(s.Members))
	for i := range members {
		targets[i] = Partitions{}
		members[i] = &assignee{Member: &s.Members[i], target: targets[i]}
	}
	if s.Assignor() == Range {
		assignRanges(members, cluster)
	} else {
		assignUniformly(members, cluster)
	}
	return targets
}

// poolsOf returns first the pools with the fewest members, which have the least choice.
func poolsOf(members []*assignee, cluster *Cluster, bySize bool) (pools []*pool) {
	subscribers := map[string][]byte{}
	for i, m := range members {
		for _, name := range m.topics() {
			if cluster.Topics[name].Partitions > 0 {
				subscribers[name] = binary.BigEndian.AppendUint16(subscribers[name], uint16(i))
			}
		}
	}
	byKey := map[string]*pool{}
	for _, name := range slices.Sorted(maps.Keys(subscribers)) {
		key := subscribers[name]
		if bySize {
			key = binary.BigEndian.AppendUint32(key, uint32(cluster.Topics[name].Partitions))
		}
		p := byKey[string(key)]
		if p == nil {
			p = &pool{quota: make([]int, len(subscribers[name])/2)}
			for i := range slices.Chunk(subscribers[name], 2) {
				p.members = append(p.members, members[binary.BigEndian.Uint16(i)])
			}
			byKey[string(key)], pools = p, append(pools, p)
		}
		p.topics = append(p.topics, name)
	}
	slices.SortStableFunc(pools, func(a, b *pool) int { return len(a.members) - len(b.members) })
	return pools
}

func assignRanges(members []*assignee, cluster *Cluster) {
	// Static members come first, so that their ranges do not depend on member IDs.
	key := func(m *assignee) string {
		if m.InstanceID != "" {
			return "0" + m.InstanceID
		}
		return "1" + m.MemberID
	}
	slices.SortFunc(members, func(a, b *assignee) int { return cmp.Compare(key(a), key(b)) })
	for _, p := range poolsOf(members, cluster, true) {
		for index := range cluster.Topics[p.topics[0]].Partitions {
			u := unit{rack: cluster.rack(p.topics[0], index), previous: -1}
			for _, name := range p.topics {
				u.partitions = append(u.partitions, Partition{cluster.Topics[name].ID, index})
			}
			p.units = append(p.units, u)
			p.quota[int(index)%len(p.members)]++
		}
		p.fill()
	}
}

// assignUniformly decides how many partitions of each pool a member gets, and then which.
func assignUniformly(members []*assignee, cluster *Cluster) {
	previous := map[Partition]*assignee{}
	for _, m := range members {
		for p := range m.Target {
			previous[p] = m
		}
	}
	pools := poolsOf(members, cluster, false)
	for _, p := range pools {
		p.addPartitions(cluster, previous)
	}
	for _, p := range pools {
		for _, u := range p.units {
			if u.previous < 0 {
				least, _ := p.extremes()
				p.grant(least, 1)
			}
		}
	}
	for moved := true; moved; { // each move lowers the sum of the squared loads
		moved = false
		for _, p := range pools {
			for least, most := p.extremes(); p.members[most].load > p.members[least].load+1; least, most = p.extremes() {
				p.grant(most, -1)
				p.grant(least, 1)
				moved = true
			}
		}
	}
	for _, p := range pools {
		if len(pools) == 1 { // otherwise it could unbalance another pool
			p.shiftRemainder()
		}
		p.fill()
	}
}

// addPartitions makes each partition a unit, and counts it for its previous member.
func (p *pool) addPartitions(cluster *Cluster, previous map[Partition]*assignee) {
	position := make(map[*assignee]int, len(p.members))
	for i, m := range p.members {
		position[m] = i + 1
	}
	for _, name := range p.topics {
		t := cluster.Topics[name]
		for index := range t.Partitions {
			own := Partition{t.ID, index}
			u := unit{[]Partition{own}, cluster.rack(name, index), position[previous[own]] - 1}
			if p.units = append(p.units, u); u.previous >= 0 {
				p.grant(u.previous, 1)
			}
		}
	}
	// Interleaving the topics spreads each of them over the members.
	slices.SortStableFunc(p.units, func(a, b unit) int { return cmp.Compare(a.partitions[0].Index, b.partitions[0].Index) })
}

func (p *pool) grant(member, n int) {
	p.quota[member] += n
	p.members[member].load += n
}

// extremes returns the least loaded member, and the most loaded of those that have a quota.
func (p *pool) extremes() (least, most int) {
	lowest, highest := p.members[0].load, 0
	for i, m := range p.members {
		if m.load < lowest {
			least, lowest = i, m.load
		}
		if m.load >= highest && p.quota[i] > 0 {
			most, highest = i, m.load
		}
	}
	return least, most
}

// shiftRemainder gives the larger of two quotas to a member whose rack has a partition for it.
func (p *pool) shiftRemainder() {
	spare, smaller := map[string]int{}, len(p.units)/len(p.members)
	for _, u := range p.units {
		if u.rack != "" {
			spare[u.rack]++
		}
	}
	for i, m := range p.members {
		spare[m.Rack] -= p.quota[i]
	}
	from := 0
	for to, m := range p.members {
		for ; from < len(p.members) && p.quota[to] == smaller && spare[m.Rack] > 0; from++ {
			if rack := p.members[from].Rack; p.quota[from] > smaller && spare[rack] < 0 {
				p.grant(from, -1)
				p.grant(to, 1)
				spare[rack]++
				spare[m.Rack]--
			}
		}
	}
}

// fill hands out the units within the quotas: first inside their racks, and then anywhere. Both
// times, previous members come first.
func (p *pool) fill() {
	give := func(u unit, member int) bool {
		if p.quota[member] == 0 {
			return false
		}
		p.quota[member]--
		for _, own := range u.partitions {
			p.members[member].target[own] = 0
		}
		return true
	}
	queues := map[string][]int{} // by rack; the empty one has all members
	for i, m := range p.members {
		if queues[""] = append(queues[""], i); m.Rack != "" {
			queues[m.Rack] = append(queues[m.Rack], i)
		}
	}
	giveIn := func(u unit, rack string) bool {
		for len(queues[rack]) > 0 && !give(u, queues[rack][0]) {
			queues[rack] = queues[rack][1:]
		}
		return len(queues[rack]) > 0
	}
	for _, placed := range []func(unit) bool{
		func(u unit) bool {
			return u.rack != "" && u.previous >= 0 && p.members[u.previous].Rack == u.rack && give(u, u.previous)
		},
		func(u unit) bool { return u.rack != "" && giveIn(u, u.rack) },
		func(u unit) bool { return u.previous >= 0 && give(u, u.previous) },
		func(u unit) bool { return giveIn(u, "") },
	} {
		p.units = slices.DeleteFunc(p.units, placed)
	}
}

package membership

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func classicAssignment(p Partitions) []byte {
	return encodeAssignment(&Member{Protocols: []Protocol{{}}}, p, map[TopicID]string{{1}: "t"})
}

// classicMetadata has version 2, with the owned partitions.
func classicMetadata(owned Partitions) []byte {
	return slices.Concat([]byte{0, 2}, topics("t")[2:], make([]byte, 4), classicAssignment(owned)[2:])
}

func partitionsOf(byName map[string][]int32) Partitions {
	out := Partitions{}
	for _, index := range byName["t"] {
		out[Partition{TopicID{1}, index}] = 0
	}
	return out
}

// client consumes "t" with either protocol.
type client struct {
	consumer
	classic, cooperative bool
	owned, told          Partitions // told is an assignment that it has not applied yet
	beating              <-chan BeatReply
}

func (c *client) step(w *world) {
	var err error
	switch {
	case c.told != nil:
		c.assigned = !c.owned.some(func(p Partition) bool { return !c.told.Has(p) })
		c.owned, c.told = c.told, nil
	case len(c.beating) > 0:
		r := <-c.beating
		if c.beating, err = nil, r.Err; err == nil {
			c.generation, c.told = r.Epoch, r.Assigned
		}
	case len(c.joining) > 0:
		r := <-c.joining
		if c.joining, err = nil, r.Err; err == nil || errors.Is(err, ErrMemberIDRequired) {
			c.MemberID = r.MemberID
		}
		if err == nil {
			c.generation, c.syncing = r.Generation, w.Sync(w.now, Sync{Identity: c.Identity, Generation: r.Generation, Assignments: lead(w, r.Members)})
		}
	case len(c.syncing) > 0:
		r := <-c.syncing
		if c.syncing, err = nil, r.Err; err == nil {
			byName, _ := decodeAssignment(r.Assignment)
			c.told = partitionsOf(byName)
		}
	case c.beating != nil || c.joining != nil || c.syncing != nil:
	case !c.classic:
		c.beating = w.Beat(w.now, fullBeat(c.Identity, c.generation, c.owned))
	case c.assigned:
		err = w.Heartbeat(w.now, c.Identity, c.generation)
		c.assigned = err == nil
	default:
		if !c.cooperative {
			c.owned = nil
		}
		j := request(c.Identity)
		j.RequireID, j.CanSkip, j.Protocols[0].Metadata = true, true, classicMetadata(c.owned)
		c.joining = w.Join(w.now, j)
	}
	if errors.Is(err, ErrFencedEpoch) {
		w.t.Fatalf("%s follows the protocol, but is fenced", c.MemberID)
	}
	if errors.Is(err, ErrUnknownMember) || errors.Is(err, ErrFenced) || errors.Is(err, ErrGeneration) {
		if c.generation, c.owned = 0, nil; c.classic {
			c.MemberID = ""
		}
	}
}

// lead assigns in turn, but withholds the partitions that another member still owns.
func lead(w *world, members []Member) map[string][]byte {
	out, owners := map[string][]byte{}, map[int32]int{}
	for i := range members {
		own, _ := decodeMetadata(members[i].Protocols[0].Metadata)
		for _, index := range own.owned["t"] {
			owners[index] = i
		}
	}
	for i := range members {
		share := Partitions{}
		for index := int32(i); index < w.topics.Topics["t"].Partitions; index += int32(len(members)) {
			if owner, owned := owners[index]; !owned || owner == i {
				share[Partition{TopicID{1}, index}] = 0
			}
		}
		out[members[i].MemberID] = classicAssignment(share)
	}
	return out
}

// consumed returns the partitions of the clients that could commit, and fails if two share one.
func (w *world) consumed(clients []*client) Partitions {
	all := Partitions{}
	for _, c := range clients {
		if m := w.byID[c.MemberID]; m == nil || w.Classic() && c.generation != w.generation {
			continue
		}
		if c.owned.some(all.Has) {
			w.t.Fatalf("%s shares one of %v with another member: %+v", c.MemberID, c.owned, w.Snapshot())
		}
		all = all.Union(c.owned)
	}
	return all
}

// Clients restart with either protocol, responses are lost, saves are slow, and the coordinator moves.
// No two members ever consume one partition, and all are consumed once the faults stop.
func TestRandomMixedHistories(t *testing.T) {
	t.Parallel()
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			if first, second := mixedHistory(t, seed), mixedHistory(t, seed); first != second {
				t.Errorf("the same history stored %s and %s", first, second)
			}
		})
	}
}

func mixedHistory(t *testing.T, seed uint64) (stored string) {
	w, r, mixed := newWorld(t), rand.New(rand.NewPCG(seed, 1)), seed%3 > 0
	w.topics = clusterOf(7)
	w.load()
	restart := func(c *client) {
		*c = client{consumer: consumer{Identity: Identity{InstanceID: c.InstanceID}}, classic: mixed && r.IntN(3) > 0, cooperative: seed%2 == 0}
		if !c.classic {
			c.MemberID = w.newID()
		}
	}
	clients := make([]*client, 1+r.IntN(5))
	for i := range clients {
		if clients[i] = (&client{}); r.IntN(2) == 0 {
			clients[i].InstanceID = fmt.Sprint("i", i)
		}
		restart(clients[i])
	}
	var saving *Snapshot
	for range 600 {
		c := clients[r.IntN(len(clients))]
		switch n := r.IntN(200); {
		case n < 3:
			w.Leave(w.now, c.Identity)
			restart(c)
		case n < 5 && !c.classic:
			w.Beat(w.now, Beat{Identity: c.Identity, Epoch: RestartEpoch})
			restart(c)
		case n < 6:
			restart(c)
		case n < 7:
			w.pass(time.Duration(r.IntN(50)) * time.Second)
		case n < 9:
			if w.Close(errMoved); saving != nil && r.IntN(2) == 0 { // the write may have been applied
				w.store(*saving)
			}
			saving = nil
			w.load()
		case n < 11 && !mixed: // a classic leader would have to notice that
			w.topics = clusterOf(w.topics.Topics["t"].Partitions + 1)
			w.SetCluster(w.topics)
		case n < 20:
			c.beating = nil
		case n < 30:
			w.pass(time.Second)
		case n < 70 && saving != nil:
			w.store(*saving)
			saving = nil
		case n < 70 && w.Unsaved():
			saving = new(w.Snapshot())
		default:
			c.step(w)
		}
		w.consumed(clients)
	}
	for range 120 {
		for _, c := range clients {
			c.step(w)
			w.save()
		}
		w.pass(time.Second)
	}
	if w.is(Stable, len(clients)); len(w.consumed(clients)) != int(w.topics.Topics["t"].Partitions) {
		t.Fatalf("only %v are consumed: %s", w.consumed(clients), w.stored)
	}
	return string(w.stored)
}

func TestStaticMemberChangesProtocolAndMissesNoPartitions(t *testing.T) {
	t.Parallel()
	w, other := newWorld(t), &client{classic: true}
	static := &client{classic: true, consumer: consumer{Identity: Identity{InstanceID: "i"}}}
	for range 10 {
		other.step(w)
		if len(w.members) > 0 {
			static.step(w)
		}
		w.save()
		w.pass(time.Second)
	}
	w.is(Stable, 2)
	w.SetCluster(clusterOf(4)) // the leader has not noticed
	w.wantReply(w.send(Identity{"a", "i"}, 0, nil), 2, 2)
	for range 5 {
		other.step(w)
		w.save()
	}
	j := request(Identity{InstanceID: "i"})
	j.CanSkip, j.Protocols[0].Metadata = true, classicMetadata(nil)
	reply := w.Join(w.now, j)
	w.save()
	if r := got(t, reply); r.Leader != r.MemberID || !r.SkipAssignment || !w.Classic() {
		t.Errorf("no member knows that it leads: %+v", r)
	}
}

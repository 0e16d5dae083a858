package membership

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	session   = 10 * time.Second
	rebalance = 30 * time.Second
)

// world is a group with a clock and a store.
type world struct {
	*Group
	t      *testing.T
	now    time.Time
	ids    int
	stored []byte
	topics *Cluster
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, now: time.Unix(1e9, 0), stored: []byte("{}"), topics: clusterOf(2)}
	w.load()
	return w
}

func (w *world) load() {
	var s Snapshot
	if err := json.Unmarshal(w.stored, &s); err != nil {
		w.t.Fatal(err)
	}
	w.Group = New(w.now, s, func() string { w.ids++; return strconv.Itoa(w.ids) })
	w.SetCluster(w.topics)
}

func (w *world) store(s Snapshot) {
	var err error
	if w.stored, err = json.Marshal(s); err != nil {
		w.t.Fatal(err)
	}
	w.Saved(w.now, s)
}

func (w *world) save() {
	if w.Unsaved() {
		w.store(w.Snapshot())
	}
}

// pass advances the clock, while some members send heartbeats.
func (w *world) pass(d time.Duration, alive ...Identity) {
	for range d / time.Second {
		w.now = w.now.Add(time.Second)
		for _, id := range alive {
			_ = w.Heartbeat(w.now, id, w.generation)
		}
		w.Tick(w.now)
	}
}

func topics(names ...string) []byte {
	out := binary.BigEndian.AppendUint32([]byte{0, 0}, uint32(len(names)))
	for _, name := range names {
		out = append(binary.BigEndian.AppendUint16(out, uint16(len(name))), name...)
	}
	return out
}

func request(id Identity, protocols ...string) Join {
	j := Join{ProtocolType: ConsumerType, Member: Member{Identity: id, ClientID: "c", SessionTimeout: session, RebalanceTimeout: rebalance}}
	if protocols == nil {
		protocols = []string{"range"}
	}
	for _, name := range protocols {
		j.Protocols = append(j.Protocols, Protocol{name, topics("t")})
	}
	return j
}

func (w *world) join(id Identity, protocols ...string) <-chan Joined {
	return w.Join(w.now, request(id, protocols...))
}

// sync assigns each member its own ID, if it is the leader's.
func (w *world) sync(id Identity) <-chan Synced {
	s := Sync{Identity: id, Generation: w.generation, Assignments: map[string][]byte{}}
	for _, m := range w.members {
		s.Assignments[m.MemberID] = []byte(m.MemberID)
	}
	return w.Sync(w.now, s)
}

// form returns the members of a stable group. The first is the leader.
func (w *world) form(instances ...string) (ids []Identity) {
	var replies []<-chan Joined
	for _, instance := range instances {
		replies = append(replies, w.join(Identity{InstanceID: instance}))
	}
	w.pass(InitialDelay)
	for i, reply := range replies {
		ids = append(ids, Identity{got(w.t, reply).MemberID, instances[i]})
		w.sync(ids[i])
	}
	w.save()
	w.is(Stable, len(ids))
	return ids
}

func (w *world) is(state State, members int) {
	w.t.Helper()
	if w.State() != state || len(w.members) != members {
		w.t.Fatalf("the group is %s with %d members, want %s with %d", w.State(), len(w.members), state, members)
	}
}

func (w *world) want(err, kind error) {
	w.t.Helper()
	if !errors.Is(err, kind) {
		w.t.Fatalf("got %v, want %v", err, kind)
	}
}

func got[T any](t *testing.T, reply <-chan T) T {
	t.Helper()
	if len(reply) == 0 {
		t.Fatal("no response")
	}
	return <-reply
}

func TestFirstGeneration(t *testing.T) {
	t.Parallel()
	w, j := newWorld(t), request(Identity{})
	j.RequireID = true
	invited := got(t, w.Join(w.now, j))
	w.want(invited.Err, ErrMemberIDRequired)
	w.is(Empty, 0)
	j.MemberID = invited.MemberID
	first := w.Join(w.now, j)
	w.pass(2 * time.Second)
	second := w.join(Identity{})
	w.pass(2 * time.Second)
	w.is(Preparing, 2) // the second member has extended the delay
	w.pass(time.Second)
	leader, follower := got(t, first), got(t, second)
	if leader.Generation != 1 || follower.Leader != invited.MemberID || len(leader.Members) != 2 || follower.Members != nil {
		t.Fatalf("leader %+v, follower %+v", leader, follower)
	}
	waiting := []<-chan Synced{w.sync(Identity{MemberID: follower.MemberID}), w.sync(j.Identity)}
	if len(waiting[0])+len(waiting[1]) > 0 {
		t.Fatal("an assignment was sent before it was stored")
	}
	w.save()
	if a := got(t, waiting[0]); string(a.Assignment) != follower.MemberID || a.Protocol != "range" {
		t.Errorf("%+v", a)
	}
}

func TestUnusedIDsExpire(t *testing.T) {
	t.Parallel()
	w, j := newWorld(t), request(Identity{})
	j.RequireID = true
	for range MaxMembers {
		j.MemberID = ""
		j.MemberID = got(t, w.Join(w.now, j)).MemberID
	}
	w.want(got(t, w.join(Identity{})).Err, ErrFull)
	w.pass(session)
	w.want(got(t, w.Join(w.now, j)).Err, ErrUnknownMember)
	if !w.Idle() || w.Size() != 0 {
		t.Errorf("%d bytes remain", w.Size())
	}
}

func TestRefusedRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ids := w.form("")
	for _, c := range []struct {
		change func(*Join)
		want   error
	}{
		{func(j *Join) { j.SessionTimeout = time.Second }, ErrSessionTimeout},
		{func(j *Join) { j.SessionTimeout = time.Hour }, ErrSessionTimeout},
		{func(j *Join) { j.ProtocolType = "connect" }, ErrProtocol},
		{func(j *Join) { j.Protocols = nil }, ErrProtocol},
		{func(j *Join) { j.Protocols[0].Name = "sticky" }, ErrProtocol},
		{func(j *Join) { j.Protocols[0].Metadata = make([]byte, MaxBytes) }, ErrFull},
		{func(j *Join) { j.MemberID = "invented" }, ErrUnknownMember},
	} {
		j := request(Identity{})
		c.change(&j)
		w.want(got(t, w.Join(w.now, j)).Err, c.want)
		w.is(Stable, 1)
	}
	w.join(ids[0])
	s := Sync{Identity: ids[0], Generation: 2, Assignments: map[string][]byte{ids[0].MemberID: make([]byte, MaxBytes+1)}}
	w.want(got(t, w.Sync(w.now, s)).Err, ErrFull)
	s.Protocol = "sticky"
	w.want(got(t, w.Sync(w.now, s)).Err, ErrProtocol)
	w.is(Completing, 1)
}

func TestMembersVoteForASharedProtocol(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	reply := w.join(Identity{}, "range", "sticky", "own")
	w.join(Identity{}, "own", "sticky", "range")
	w.join(Identity{}, "other", "sticky", "range")
	if w.pass(InitialDelay); got(t, reply).Protocol != "sticky" {
		t.Error(w.protocol)
	}
}

func TestOnlyALeaderOrAChangeRebalances(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ids := w.form("", "")
	if r := got(t, w.join(ids[1])); r.Generation != 1 {
		t.Errorf("%+v", r)
	}
	w.is(Stable, 2)
	w.join(ids[0])
	w.is(Preparing, 2)
	w.load()
	j := request(ids[1]) // a cooperative member reports the partitions that it has released
	j.Protocols[0].Metadata = append(topics("t"), 1)
	w.Join(w.now, j)
	w.is(Preparing, 2)
}

func TestTimeouts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ids := w.form("", "", "", "")
	w.pass(session-time.Second, ids[1:]...)
	w.is(Stable, 4)
	w.pass(time.Second, ids[1:]...)
	w.is(Preparing, 3)
	w.want(w.Heartbeat(w.now, ids[0], 1), ErrUnknownMember)
	w.want(w.Heartbeat(w.now, ids[1], 1), ErrRebalancing)

	// Waiting members need no heartbeats. One that sends them but does not join is removed.
	leader, follower := w.join(ids[2]), w.join(ids[3])
	w.pass(rebalance-time.Second, ids[1])
	w.is(Preparing, 3)
	w.pass(time.Second, ids[1])
	w.is(Completing, 2)
	if got(t, follower).Leader != got(t, leader).MemberID {
		t.Fatal("the first member that joined is not the leader")
	}

	// So is a leader that sends no assignments.
	waiting := w.sync(ids[3])
	w.pass(rebalance, ids[2])
	w.want(got(t, waiting).Err, ErrRebalancing)
	w.is(Preparing, 1)
	w.pass(session)
	if w.is(Empty, 0); !w.Unsaved() || w.generation != 3 {
		t.Errorf("generation %d, unsaved %t", w.generation, w.Unsaved())
	}
}

func TestCommits(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.want(w.CheckCommit(w.now, Identity{}, -1), nil)
	id := w.form("")[0]
	w.want(w.CheckCommit(w.now, Identity{}, -1), ErrUnknownMember)
	w.want(w.CheckCommit(w.now, id, -1), ErrGeneration)
	w.want(w.CheckCommit(w.now, id, 1), nil)
	w.join(Identity{})
	w.want(w.CheckCommit(w.now, id, 1), nil) // before it releases its partitions
	w.join(id)
	w.want(w.CheckCommit(w.now, id, 1), ErrGeneration)
	w.want(w.CheckCommit(w.now, id, 2), ErrRebalancing)
	w.want(w.Heartbeat(w.now, id, 2), nil)
}

func TestStaticMemberRestarts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	old := w.form("a", "b")[0]
	j := request(Identity{InstanceID: "a"})
	j.RequireID, j.Protocols[0].Metadata = true, append(topics("t"), "other user data"...)
	reply := w.Join(w.now, j)
	if len(reply) > 0 {
		t.Fatal("the new ID was sent before it was stored")
	}
	w.save()
	r := got(t, reply)
	if r.Err != nil || r.Generation != 1 || r.Leader == r.MemberID || !strings.HasPrefix(r.Leader, "a-") || r.Members != nil {
		t.Fatalf("%+v", r)
	}
	for range 2 { // also at the next coordinator
		if a := got(t, w.sync(Identity{r.MemberID, "a"})); string(a.Assignment) != old.MemberID {
			t.Errorf("%+v", a)
		}
		w.want(w.Heartbeat(w.now, old, 1), ErrFenced)
		w.want(w.CheckCommit(w.now, old, 1), ErrFenced)
		w.want(got(t, w.Join(w.now, request(old))).Err, ErrFenced)
		w.want(w.Leave(w.now, old)[0], ErrFenced)
		w.is(Stable, 2)
		w.load()
	}
	j.Protocols[0].Metadata = topics("t", "u")
	waiting := w.Join(w.now, j)
	w.is(Preparing, 2)
	w.Join(w.now, j)
	w.want(got(t, waiting).Err, ErrFenced)
	w.want(w.Leave(w.now, Identity{InstanceID: "b"})[0], nil)
	w.is(Completing, 1)
}

func TestRestartedLeaderLearnsThatItLeads(t *testing.T) {
	t.Parallel()
	w, j := newWorld(t), request(Identity{InstanceID: "a"})
	w.form("a", "b")
	j.CanSkip = true
	reply := w.Join(w.now, j)
	w.save()
	if r := got(t, reply); r.Leader != r.MemberID || !r.SkipAssignment || len(r.Members) != 2 || r.Generation != 1 {
		t.Errorf("%+v", r)
	}
}

func TestStaticMemberOutlastsARebalance(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ids := w.form("a", "b")
	w.join(ids[0])
	w.pass(rebalance, ids[1])
	w.is(Completing, 2)
}

func TestSaveOfAnEarlierGenerationIsIgnored(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	id := w.form("")[0]
	w.join(id)
	first := w.sync(id)
	slow := w.Snapshot()
	w.join(id, "sticky")
	w.want(got(t, first).Err, ErrRebalancing)
	w.sync(id)
	w.Saved(w.now, slow)
	w.is(Completing, 1)
}

func FuzzSubscription(f *testing.F) {
	f.Add(topics("a", "bc"))
	f.Add([]byte{0, 0, 255, 255, 255, 255})
	f.Add(append(topics("a"), 0, 0, 0, 1, 0, 0, 0, 7))
	f.Add(append(topics("a"), 255, 255, 255, 255))
	f.Fuzz(func(t *testing.T, metadata []byte) {
		if assigned, _ := topicList(metadata, true); 6*len(assigned) > len(metadata) {
			t.Errorf("%q assigns %v", metadata, assigned)
		}
		names, ok := subscription(metadata)
		var list []string
		for name := range names {
			list = append(list, name)
		}
		encoded := topics(list...)
		again, _ := subscription(encoded)
		if ok && (len(encoded) > len(metadata) || slices.ContainsFunc(list, func(name string) bool { return !again[name] })) {
			t.Errorf("%q gave %q", metadata, list)
		}
	})
}

func TestCommitRenewsTheSessionAfterATakeover(t *testing.T) {
	w := newWorld(t)
	ids := w.form("", "")
	w.save()
	w.load()
	w.pass(session - time.Second)
	if err := w.CheckCommit(w.now, ids[0], w.generation); err != nil {
		t.Fatal(err)
	}
	w.pass(session - time.Second)
	if _, ok := w.Member(ids[0].MemberID); !ok {
		t.Error("the member that committed was removed")
	}
	if _, ok := w.Member(ids[1].MemberID); ok {
		t.Error("the silent member was kept")
	}
}

package membership

import (
	"testing"
	"time"
)

func fullBeat(id Identity, epoch int32, owned Partitions) Beat {
	return Beat{Identity: id, Epoch: epoch, RebalanceTimeout: new(rebalance), Topics: []string{"t"}, Owned: owned.Union(nil)}
}

func (w *world) send(id Identity, epoch int32, owned Partitions) BeatReply {
	w.t.Helper()
	reply := w.Beat(w.now, fullBeat(id, epoch, owned))
	w.save()
	return got(w.t, reply)
}

func (w *world) wantReply(r BeatReply, epoch int32, partitions int) Partitions {
	w.t.Helper()
	if r.Err != nil || r.Epoch != epoch || len(r.Assigned) != partitions {
		w.t.Fatalf("got %+v, want epoch %d with %d partitions", r, epoch, partitions)
	}
	return r.Assigned
}

func TestRevocationPrecedesReassignment(t *testing.T) {
	t.Parallel()
	w, a, b := newWorld(t), Identity{MemberID: "a"}, Identity{MemberID: "b"}
	both := w.wantReply(w.send(a, 0, nil), 2, 2)
	w.wantReply(w.send(b, 0, nil), 3, 0)
	kept := w.wantReply(w.send(a, 2, both), 2, 1)
	w.load()
	w.wantReply(w.send(b, 3, nil), 3, 0)
	w.is(Reconciling, 2)
	for range 3 { // the responses are lost
		w.wantReply(w.send(a, 2, kept), 3, 1)
	}
	w.wantReply(w.send(b, 3, nil), 3, 1)
	w.is(Stable, 2)
	w.want(w.send(a, 2, both).Err, ErrFencedEpoch)
	w.want(w.send(a, 4, kept).Err, ErrFencedEpoch)
	w.want(w.CheckCommit(w.now, a, 2, Partition{TopicID{1}, 0}), nil)
	w.want(w.CheckCommit(w.now, a, 2, Partition{TopicID{1}, 1}), ErrStaleEpoch)
	w.want(w.CheckCommit(w.now, Identity{}, -1), ErrUnknownMember)
	w.want(w.CheckFetch("a", 2), ErrStaleEpoch)
}

func TestBeatTimeouts(t *testing.T) {
	t.Parallel()
	w, a := newWorld(t), Identity{MemberID: "a"}
	reply := w.Beat(w.now, fullBeat(a, 0, nil))
	if w.pass(2 * BeatTimeout); len(reply) > 0 {
		t.Fatalf("got %+v before the group was stored", <-reply)
	}
	w.save()
	both := w.wantReply(got(t, reply), 2, 2)
	w.send(Identity{MemberID: "b"}, 0, nil)
	for range rebalance / time.Second { // it never revokes
		w.wantReply(w.send(a, 2, both), 2, 1)
		w.pass(time.Second)
	}
	w.is(Assigning, 1)
	w.pass(BeatTimeout - rebalance)
	w.is(Empty, 0)
}

func TestStaticConsumerRestarts(t *testing.T) {
	t.Parallel()
	w, old, next := newWorld(t), Identity{"a", "i"}, Identity{"b", "i"}
	for range 2 { // the response is lost
		w.wantReply(w.send(old, 0, nil), 2, 2)
	}
	w.want(w.send(next, 0, nil).Err, ErrInstanceInUse)
	w.wantReply(w.send(old, RestartEpoch, nil), RestartEpoch, 0)
	w.load()
	w.wantReply(w.send(next, 0, nil), 2, 2)
	w.want(w.send(old, 2, nil).Err, ErrFenced)
}

func TestUpgradeRefusesUnknownAssignments(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.form("")
	w.want(w.send(Identity{MemberID: "a"}, 0, nil).Err, ErrGroupType)
	w.is(Stable, 1)
}

func FuzzEmbedded(f *testing.F) {
	f.Add(classicMetadata(Partitions{{TopicID{1}, 1}: 0}))
	f.Add(classicAssignment(Partitions{{TopicID{1}, 1}: 0}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if m, ok := decodeMetadata(data); ok && 2*len(m.Topics)+6*len(m.owned)+len(m.Rack) > len(data) {
			t.Errorf("%q gave %+v", data, m)
		}
		if byName, ok := decodeAssignment(data); ok && 6*len(byName) > len(data) {
			t.Errorf("%q gave %v", data, byName)
		}
	})
}

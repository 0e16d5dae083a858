package membership

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

var errMoved = errors.New("the coordinator has moved")

// consumer follows the protocol as real clients do.
type consumer struct {
	Identity
	generation int32
	joining    <-chan Joined
	syncing    <-chan Synced
	assigned   bool
}

// step makes the consumer's next request, or handles a response.
func (c *consumer) step(w *world) {
	var err error
	switch {
	case len(c.joining) > 0:
		r := <-c.joining
		if c.joining, err = nil, r.Err; r.MemberID != "" {
			c.MemberID = r.MemberID
		}
		if err == nil {
			s := Sync{Identity: c.Identity, Generation: r.Generation, Assignments: map[string][]byte{}}
			for _, m := range r.Members {
				s.Assignments[m.MemberID] = fmt.Appendf(nil, "%d %s", r.Generation, m.InstanceID)
			}
			c.generation, c.syncing = r.Generation, w.Sync(w.now, s)
		}
	case len(c.syncing) > 0:
		r := <-c.syncing
		c.syncing, err, c.assigned = nil, r.Err, r.Err == nil
		if want := fmt.Sprintf("%d %s", c.generation, c.InstanceID); err == nil && string(r.Assignment) != want {
			w.t.Fatalf("%s got the assignment %q, want %q", c.MemberID, r.Assignment, want)
		}
	case c.joining != nil || c.syncing != nil:
	case c.assigned:
		err = w.Heartbeat(w.now, c.Identity, c.generation)
		c.assigned = err == nil
	default:
		j := request(c.Identity)
		j.RequireID = true
		c.joining = w.Join(w.now, j)
	}
	if errors.Is(err, ErrUnknownMember) || errors.Is(err, ErrFenced) {
		c.MemberID = ""
	}
}

func (w *world) checkInvariants(consumers []*consumer) {
	instances := map[string]bool{}
	for _, m := range w.members {
		if w.byID[m.MemberID] != m || m.InstanceID != "" && instances[m.InstanceID] {
			w.t.Fatalf("%+v is in the group twice", m.Identity)
		}
		instances[m.InstanceID] = true
	}
	if len(w.byID) != len(w.members) || (w.state == Empty) != (len(w.members) == 0) || (w.state == Stable || w.state == Completing) && w.byID[w.leader] == nil {
		w.t.Fatalf("%+v", w.Snapshot())
	}
	for _, c := range consumers {
		m := w.byID[c.MemberID]
		if c.syncing != nil && len(c.syncing) == 0 && (m == nil || m.syncing == nil) {
			w.t.Fatalf("nothing will respond to %s", c.MemberID)
		}
		if c.assigned && m != nil && c.generation == w.generation && w.state == Stable && !strings.Contains(string(w.stored), `"`+c.MemberID+`"`) {
			w.t.Fatalf("%s has an assignment that the next coordinator would not know", c.MemberID)
		}
	}
}

// Consumers crash, stall and leave, saves are slow, and the coordinator moves. A member only ever
// gets its own generation's assignment, and the group becomes stable once the faults stop.
func TestRandomHistories(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			w, r := newWorld(t), rand.New(rand.NewPCG(seed, 0))
			consumers := make([]*consumer, 1+r.IntN(6))
			for i := range consumers {
				if consumers[i] = (&consumer{}); r.IntN(2) == 0 {
					consumers[i].InstanceID = fmt.Sprint("i", i)
				}
			}
			var saving *Snapshot
			for range 1000 {
				c := consumers[r.IntN(len(consumers))]
				switch n := r.IntN(200); {
				case n < 2:
					_ = w.Leave(w.now, c.Identity)
					fallthrough
				case n < 5:
					*c = consumer{Identity: Identity{InstanceID: c.InstanceID}}
				case n < 6:
					w.pass(time.Duration(r.IntN(40)) * time.Second)
				case n < 7:
					if w.Close(errMoved); saving != nil && r.IntN(2) == 0 { // the write may have been applied
						w.Group = New(w.now, Snapshot{}, nil)
						w.store(*saving)
					}
					saving = nil
					w.load()
				case n < 20:
					w.pass(time.Second)
				case n < 50 && saving != nil:
					w.store(*saving)
					saving = nil
				case n < 50 && w.Unsaved():
					saving = new(w.Snapshot())
				default:
					c.step(w)
				}
				w.checkInvariants(consumers)
			}
			for range 120 {
				for _, c := range consumers {
					c.step(w)
					w.save()
				}
				w.pass(time.Second)
			}
			w.is(Stable, len(consumers))
			for _, c := range consumers {
				if !c.assigned || w.CheckCommit(w.now, c.Identity, c.generation) != nil {
					t.Errorf("%+v cannot commit", c)
				}
			}
		})
	}
}

package objread_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// precedence lists the states so that an object has the first one that any of its copies has.
var precedence = []objread.State{objread.Intact, objread.Unreachable, objread.Replaced, objread.Corrupt, objread.Missing}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fixture is one registered slot, and another segment that can take its key.
type fixture struct {
	*tiertest.Tier
	intact, replaced *memstore.Driver
	ref              *catalog.Ref
	slot             *catalog.SlotRow
	requests         int
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	x := &fixture{Tier: tiertest.New(t, nil)}
	x.intact, x.replaced = bucketWithSlot(t, x.Tier, 20), bucketWithSlot(t, tiertest.New(t, nil), 7)
	plan, err := x.Catalog.Plan(t.Context(), catalog.PlanRequest{Stream: "a"})
	must(t, err)
	slots, err := x.Catalog.Slots(t.Context(), x.Chain, 1, 1)
	must(t, err)
	x.ref, x.slot = &plan.Refs[0], &slots[0]
	return x
}

// bucketWithSlot publishes a slot, and returns a bucket that has it with a writer's metadata.
func bucketWithSlot(t *testing.T, tier *tiertest.Tier, rowBytes int) *memstore.Driver {
	t.Helper()
	key := tier.Slot(tiertest.Write{Stream: "a", Rows: 3, Size: rowBytes})
	tail, err := objread.Footer(t.Context(), tier.Store, objread.Object{Key: key})
	must(t, err)
	bucket := memstore.New(memstore.Options{})
	store, err := objstore.New(bucket, objstore.Config{})
	must(t, err)
	_, err = store.PutOnce(t.Context(), key, tail.Bytes, tail.Footer.Slot.Meta().Map())
	must(t, err)
	return bucket
}

// set returns one bucket for each state.
func (x *fixture) set(t *testing.T, states ...objread.State) (set objstore.Set) {
	t.Helper()
	faults := map[objread.State]faultstore.Fault{
		objread.Missing:     {Kind: faultstore.NotApplied, Err: objstore.ErrNotFound},
		objread.Corrupt:     {Kind: faultstore.NotApplied, Err: objstore.ErrCorrupt},
		objread.Unreachable: {Kind: faultstore.NotApplied, Err: objstore.ErrUnavailable},
	}
	for _, state := range states {
		driver := x.intact
		if state == objread.Replaced {
			driver = x.replaced
		}
		store, err := objstore.New(faultstore.Wrap(driver, func(faultstore.Call) faultstore.Fault {
			x.requests++
			return faults[state]
		}), objstore.Config{Attempts: 1})
		must(t, err)
		set = append(set, store)
	}
	return set
}

// eachCombination runs test for all states of one, two and three copies.
func eachCombination(t *testing.T, test func(t *testing.T, copies []objread.State, want objread.State)) {
	t.Helper()
	var combinations [][]objread.State
	for _, a := range precedence {
		combinations = append(combinations, []objread.State{a})
		for _, b := range precedence {
			combinations = append(combinations, []objread.State{a, b})
			for _, c := range precedence {
				combinations = append(combinations, []objread.State{a, b, c})
			}
		}
	}
	for _, copies := range combinations {
		first := slices.IndexFunc(precedence, func(s objread.State) bool { return slices.Contains(copies, s) })
		t.Run(fmt.Sprint(copies), func(t *testing.T) { test(t, copies, precedence[first]) })
	}
}

func checkState(t *testing.T, err error, want objread.State) {
	t.Helper()
	if got := objread.StateOf(err); got != want {
		t.Fatalf("the object is %s, want %s: %v", got, want, err)
	}
	for kind, correct := range map[string]bool{
		"not found":   errors.Is(err, objstore.ErrNotFound) == (want == objread.Missing),
		"unavailable": errors.Is(err, objstore.ErrUnavailable) == (want == objread.Unreachable),
		"corrupt":     (segment.IsStructural(err) || errors.Is(err, objstore.ErrCorrupt)) == objread.IsDamaged(err),
	} {
		if !correct {
			t.Errorf("the error of a %s object is wrong about the kind %q: %v", want, kind, err)
		}
	}
}

func TestFooterInEveryCombination(t *testing.T) {
	x := newFixture(t)
	eachCombination(t, func(t *testing.T, copies []objread.State, want objread.State) {
		for _, identity := range []objread.Identity{objread.Registered(x.slot), objread.Serving(x.ref), objread.Linked(x.slot.UUID, x.slot.Next)} {
			x.requests = 0
			tail, err := objread.AnyFooter(t.Context(), x.set(t, copies...), objread.Object{Key: x.ref.Key, Identity: identity})
			checkState(t, err, want)
			requests := len(copies)
			if err == nil {
				requests = slices.Index(copies, objread.Intact) + 1
				if tail.Footer.Slot.UUID != x.slot.UUID {
					t.Error("got the footer of another segment")
				}
			}
			if x.requests != requests {
				t.Errorf("%d requests, want %d", x.requests, requests)
			}
		}
	})
}

func TestRefInEveryCombination(t *testing.T) {
	x := newFixture(t)
	eachCombination(t, func(t *testing.T, copies []objread.State, want objread.State) {
		classes := objstore.Classes{string(x.ref.Class): x.set(t, copies...)}
		var sum uint64
		err := slotread.EachRow(t.Context(), classes, x.ref, x.ref.First, x.ref.Last, func(row segment.Row) bool {
			sum += segment.RowSum(row)
			return true
		})
		checkState(t, err, want)
		if err == nil && sum != x.ref.RowSum {
			t.Errorf("row sum %x, want %x", sum, x.ref.RowSum)
		}
	})
}

func TestColdReadInEveryCombination(t *testing.T) {
	x := newFixture(t)
	kinds := map[objread.State]error{
		objread.Missing: coldload.ErrLost, objread.Corrupt: coldload.ErrCorrupt,
		objread.Replaced: coldload.ErrCorrupt, objread.Unreachable: objstore.ErrUnavailable,
	}
	eachCombination(t, func(t *testing.T, copies []objread.State, want objread.State) {
		reader, err := coldload.New(x.Catalog, objstore.Classes{string(x.ref.Class): x.set(t, copies...)}, coldload.Config{})
		must(t, err)
		var sum uint64
		for row, rowErr := range reader.Rows(t.Context(), "a", segment.Pos{}, segment.Pos{}) {
			sum, err = sum+segment.RowSum(row.Row), rowErr
		}
		if !errors.Is(err, kinds[want]) {
			t.Fatalf("got %v, want %v", err, kinds[want])
		}
		if err == nil && sum != x.ref.RowSum {
			t.Errorf("row sum %x, want %x", sum, x.ref.RowSum)
		}
	})
}

// A takeover waits for a bucket exactly if that may have the only intact copy.
func TestProducersInEveryCombination(t *testing.T) {
	x := newFixture(t)
	row, err := x.Catalog.Chain(t.Context(), x.Chain)
	must(t, err)
	eachCombination(t, func(t *testing.T, copies []objread.State, want objread.State) {
		_, err := slotread.Producers(t.Context(), x.Catalog, absorb.Bucket{Set: x.set(t, copies...)}, row)
		if want == objread.Intact || want == objread.Unreachable {
			checkState(t, err, want)
		} else if objread.StateOf(err) == objread.Unreachable {
			t.Errorf("every bucket responded, but got %v", err)
		}
	})
}

func TestAbortSkipsTheOtherCopies(t *testing.T) {
	calls := 0
	err := objread.Any(t.Context(), make(objstore.Set, 2), func(*objstore.Store) error {
		calls++
		return objread.Abort(objstore.ErrNoSpace)
	})
	if calls != 1 || !errors.Is(err, objstore.ErrNoSpace) {
		t.Errorf("%d calls, error %v", calls, err)
	}
}

func TestCancelledReadIsNoLoss(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(objstore.ErrNotFound) // as an errgroup does when another object is missing
	err := objread.Any(ctx, make(objstore.Set, 2), func(*objstore.Store) error { return context.Cause(ctx) })
	if got := objread.StateOf(err); got != objread.Unreachable {
		t.Errorf("the object is %s", got)
	}
}

func TestConfirmRepeatsOnlyDamage(t *testing.T) {
	for result, want := range map[error]int{nil: 1, objstore.ErrNotFound: 1, objstore.ErrDenied: 1, segment.ErrCorrupt: 2, objstore.ErrRange: 2} {
		calls := 0
		err := objread.Confirm(func() error {
			calls++
			return result
		})
		if calls != want || !errors.Is(err, result) {
			t.Errorf("%v: %d calls, want %d; error %v", result, calls, want, err)
		}
	}
}

func TestOptionalReplicaIsAwaitedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		optional := objread.Optional{Patience: time.Second}
		replica, calls := new(objstore.Store), 0
		for range 3 {
			checkState(t, optional.Read(t.Context(), replica, func(ctx context.Context) error {
				calls++
				<-ctx.Done()
				return ctx.Err()
			}), objread.Missing)
		}
		if calls != 1 {
			t.Errorf("%d calls, want 1", calls)
		}
	})
}

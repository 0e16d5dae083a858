package memlimit

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/server/access"
)

// fill takes units until the caller is refused, and returns how many it got.
func fill(p *Pool, by *access.Account) (n int64) {
	for p.Admit(by) {
		n++
	}
	return n
}

func TestSlotsAreDividedAmongCallers(t *testing.T) {
	var accounts access.Accounts
	p, a, b := NewSlots(128, access.Reads), accounts.Named("a"), accounts.Named("b")
	if n := fill(p, a); n != 128 {
		t.Fatalf("a caller that is alone got %d slots", n)
	}
	if n := fill(p, b); n != 64 {
		t.Fatalf("the second caller got %d slots", n)
	}
	p.Release(a, 63)
	if p.Admit(a) {
		t.Error("a caller above its share got a slot before the reserve was repaid")
	}
	p.Release(b, 64)
	if n := fill(p, a); n != 63 {
		t.Errorf("alone again, it got %d more slots", n)
	}
	for i := range 9 {
		fill(p, accounts.Named(fmt.Sprint("heavy", i)))
	}
	if n := fill(p, b); n < 4 || p.Used() > 3*p.Size {
		t.Errorf("after ten heavy callers, another got %d slots, and %d are in use", n, p.Used())
	}
}

func TestStatusNamesTheCallerAboveItsShare(t *testing.T) {
	var accounts access.Accounts
	p := NewSlots(4, access.Reads)
	p.TryAcquire(accounts.Named("heavy"), 4)
	if got := accounts.Limited(); len(got) != 0 {
		t.Errorf("limited while alone: %v", got)
	}
	p.Admit(accounts.Named("quiet"))
	if got := accounts.Limited(); len(got) != 1 || got[0].Caller != "heavy" || !slices.Equal(got[0].Reasons, []string{"reads"}) {
		t.Errorf("limited: %v", got)
	}
}

func TestRefusedCallerFindsItsShareOnRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var accounts access.Accounts
		p, heavy, quiet := NewPool(100), accounts.Named("heavy"), accounts.Named("quiet")
		fill(p, heavy)
		if p.Grow(quiet, 0, 40) {
			t.Fatal("one request took more than half of the reserve")
		}
		p.Release(heavy, 60)
		if n := fill(p, heavy); n != 10 {
			t.Errorf("the heavy caller took back %d bytes", n)
		}
		if !p.Grow(quiet, 0, 40) {
			t.Fatal("the retry was refused")
		}
		p.Shrink(quiet, 40, 0)
		time.Sleep(claimTime + 1)
		if n := fill(p, heavy); n != 50 {
			t.Errorf("alone again, it got %d more bytes", n)
		}
	})
}

func TestWaitersAreServedByWhatTheyHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var accounts access.Accounts
		p, heavy, large, quiet := NewPool(100), accounts.Named("heavy"), accounts.Named("large"), accounts.Named("quiet")
		granted := make(chan string, 4)
		wait := func(by *access.Account, n int64) {
			go func() {
				if p.Acquire(t.Context(), by, n) == nil {
					granted <- by.Name()
				}
			}()
			synctest.Wait()
		}
		want := func(names ...string) {
			t.Helper()
			synctest.Wait()
			var got []string
			for len(granted) > 0 {
				got = append(got, <-granted)
			}
			if !slices.Equal(got, names) {
				t.Errorf("granted to %v, want %v", got, names)
			}
		}
		fill(p, heavy)
		wait(heavy, 10)
		wait(large, 100)
		wait(quiet, 5)
		want("quiet")
		p.Release(heavy, 50)
		want() // the heavy caller must not keep the large request waiting
		p.Release(heavy, 30)
		want("large")
		p.Release(large, 100)
		want("heavy")
	})
}

func TestPoolStaysBoundedAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var accounts access.Accounts
		var requests sync.WaitGroup
		p := NewPool(1000)
		for i := range uint64(100) {
			by, random := accounts.Named(fmt.Sprint(i%7)), rand.New(rand.NewPCG(i, 0))
			requests.Go(func() {
				for range 50 {
					n, patience := 1+random.Int64N(1+random.Int64N(p.Size)), time.Duration(1+random.IntN(2)*1e6)*time.Second
					ctx, cancel := context.WithTimeout(t.Context(), patience)
					ok := p.TryAcquire(by, n) || p.Acquire(ctx, by, n) == nil
					cancel()
					if used := p.Used(); used > p.Size+p.reserve || !ok && patience > time.Second {
						t.Errorf("%d bytes are in use; granted: %v", used, ok)
					}
					if ok {
						time.Sleep(time.Second)
						p.Release(by, n)
					}
				}
			})
		}
		requests.Wait()
		if p.Used() != 0 || len(p.held) != 0 || p.HasWaiters() {
			t.Errorf("left: %d bytes, %v, %v", p.Used(), p.held, p.queues)
		}
	})
}

// appendAdmission makes the calls of one small HTTP append with a rate limit.
func appendAdmission(tb testing.TB) func() {
	var accounts access.Accounts
	slots, memory := NewSlots(512, access.Requests), NewPool(256<<20)
	rights := access.Rights{Name: "team", Quota: access.Quota{AppendRate: 1 << 40}}
	ctx := tb.Context()
	return func() {
		a := accounts.OfToken(rights)
		a.CountRequest()
		admitted := a.CheckAppend(ctx) == nil && slots.Admit(a) && memory.Grow(a, 0, 4096) && memory.Grow(a, 4096, 4300)
		if !admitted || accounts.OfToken(rights).AdmitAppend(ctx, 100) != nil {
			tb.Fatal("refused")
		}
		a.CountAppended(100)
		memory.Shrink(a, 4300, 0)
		slots.Release(a, 1)
	}
}

func TestAdmissionDoesNotAllocate(t *testing.T) {
	if n := testing.AllocsPerRun(1000, appendAdmission(t)); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkAdmission(b *testing.B) {
	admit := appendAdmission(b)
	for b.Loop() {
		admit()
	}
}

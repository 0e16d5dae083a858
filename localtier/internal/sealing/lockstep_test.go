package sealing

import (
	"testing"
	"time"
)

// callers drives a lockstep through uploads of 50 ms.
type callers struct {
	lockstep
	now time.Time
}

func (c *callers) send(n int, sealed bool) {
	for range n {
		c.arrive(1, sealed, c.now)
	}
}

// upload seals the open round, as soon as the window allows, and calls during before the upload ends.
func (c *callers) upload(during func()) {
	if _, skips := c.skip(c.now); !skips {
		c.now = c.now.Add(200 * time.Millisecond)
	}
	c.sealed()
	during()
	c.now = c.now.Add(50 * time.Millisecond)
	c.uploaded(c.now)
}

func recognisedCallers(t *testing.T, n int) *callers {
	t.Helper()
	c := &callers{now: time.Unix(1, 0)}
	for range 1 + minTrial + shortRun {
		c.send(n, false)
		c.upload(func() {})
	}
	if !c.recognised() {
		t.Fatal("the callers have not passed their trial")
	}
	return c
}

func TestCallersThatReportAfterTheSealBelongToItsRound(t *testing.T) {
	c := recognisedCallers(t, 16)
	for range 3 {
		c.send(1, false)
		c.upload(func() { c.send(15, true) })
		if !c.recognised() || c.expected != 16 || c.open.appends != 0 {
			t.Fatalf("recognised is %t, with %d callers expected and %d waiting", c.recognised(), c.expected, c.open.appends)
		}
	}
}

func TestOnlyARareLateCallerIsExcused(t *testing.T) {
	c := recognisedCallers(t, 16)
	for _, want := range []bool{true, false} {
		c.send(15, false)
		c.upload(func() { c.send(1, false) })
		if c.recognised() != want {
			t.Fatalf("recognised is %t, want %t", c.recognised(), want)
		}
	}
}

func TestTrialsBecomeRarer(t *testing.T) {
	c, trials := recognisedCallers(t, 1), 0
	for range 2000 {
		c.send(1, false)
		if !c.recognised() {
			trials++
		}
		c.upload(func() {})
	}
	if want := 4 * minTrial; trials != want { // after 128, 256, 512 and 1,024 skips
		t.Errorf("%d rounds waited for the window, want %d", trials, want)
	}
}

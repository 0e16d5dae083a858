package producerwindow

import (
	"time"

	"github.com/strandline/strandline/segment"
)

// The window is measured in ticks of its owner's loop, and no clock is read. So neither a clock's
// jump nor a frozen process can age an entry, and a new owner starts every entry's time again.
const (
	windowTicks = 300
	// slackTicks covers the beginning of an outage, before the shard notices it.
	slackTicks = 30
	// sweepTicks is the interval of expiry, which makes a query and reads the whole table.
	sweepTicks = 30
	// quietTicks without a producer's request may mean that clients cannot reach the shard.
	quietTicks = 5
	// maxMarks bounds the memory of a clock that does not advance.
	maxMarks = 4 * windowTicks
)

// Tick is the interval at which to call Window.Tick.
func (l Limits) Tick() time.Duration { return l.Time / windowTicks }

// clock dates the rows of a chain.
type clock struct {
	elapsed int // all ticks
	served  int // those in which a client could have completed a retry
	marks   []mark
}

// mark says that the rows before a seq were published by a tick.
type mark struct {
	next   segment.Seq
	served int
}

func (c *clock) tick(published segment.Seq, counts bool) {
	c.elapsed++
	if counts {
		c.served++
	}
	n := len(c.marks)
	if n == 0 || c.marks[n-1].next < published {
		c.marks = append(c.marks[:min(n, maxMarks)], mark{published, c.served})
	}
}

// horizon returns the seq before which all rows are older than the window, or 0 if the owner is younger.
func (c *clock) horizon() segment.Seq {
	isOld := func(i int) bool { return i < len(c.marks) && c.served-c.marks[i].served >= windowTicks+slackTicks }
	if !isOld(0) {
		return 0
	}
	for isOld(1) {
		c.marks = c.marks[1:]
	}
	return c.marks[0].next
}

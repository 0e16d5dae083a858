package partitions

import (
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// counters has the next offset of each partition that a shard has used lately.
type counters struct {
	mu       sync.Mutex // taken after the append lock; guards the counters too
	byStream map[string]*counter
}

// counter numbers one partition. No row of the partition is enqueued while it is missing or loading.
type counter struct {
	loading chan struct{} // nil once it is loaded

	absorbed topic.End
	marks    []offsetMark           // one for each append after absorbed
	order    *stranded.SalvageOrder // of the last append, if it had one; the append lock guards it
	refused  map[string]uint64      // by producer, the start of a firstBatch that the disk has refused

	since  topic.End     // see topic.Begins
	begins []topic.Begin // only appended to, or replaced

	seen           segment.Seq // consumers may have seen the rows before it
	saved          segment.Pos // the Last of the saved End, if known
	appended, used time.Time
	ordinary       bool // the last queued rows were not imported
}

// offsetMark is the end of a frame.
type offsetMark struct {
	last     segment.Seq
	next     int64
	first    *firstBatch // nil unless the append is one
	imported bool
}

func (c *counter) next() int64 {
	if n := len(c.marks); n > 0 {
		return c.marks[n-1].next
	}
	return c.absorbed.Next
}

// before counts the marks before a seq.
func (c *counter) before(seq segment.Seq) int {
	return sort.Search(len(c.marks), func(i int) bool { return c.marks[i].last >= seq })
}

func (c *counter) endAt(m offsetMark, epoch segment.Epoch) topic.End {
	return topic.End{Last: segment.Pos{Epoch: epoch, Seq: m.last}, Next: m.next}.Following(c.absorbed)
}

// advance drops the marks before the first unabsorbed row.
func (c *counter) advance(unabsorbed segment.Pos) {
	if n := c.before(unabsorbed.Seq); n > 0 {
		c.absorbed = c.endAt(c.marks[n-1], unabsorbed.Epoch)
		if c.marks = c.marks[n:]; len(c.marks) == 0 {
			c.marks = nil
		}
	}
}

// end returns the end of the absorbed, stored and mirrored rows. It takes the
// result of Log.Frontier. The lock is held.
func (c *counter) end(unabsorbed segment.Pos, unseen segment.Seq) topic.End {
	c.advance(unabsorbed)
	c.seen = max(c.seen, unseen) // the mirror starts again after a database failover
	// A loss leaves no gap after imported rows, so consumers see them only once they are in the bucket.
	if n := c.before(c.seen); n > 0 && !c.marks[n-1].imported {
		return c.endAt(c.marks[n-1], unabsorbed.Epoch)
	}
	return c.absorbed
}

// withholds reports whether the last result of end left out mirrored rows. The lock is held.
func (c *counter) withholds() bool {
	n := c.before(c.seen)
	return n > 0 && c.marks[n-1].imported
}

// dropBegins leaves the old slice to its readers. The lock is held.
func (c *counter) dropBegins(drop func(topic.Begin) bool) {
	if slices.ContainsFunc(c.begins, drop) {
		c.begins = slices.DeleteFunc(slices.Clone(c.begins), drop)
	}
}

// peek returns a partition's next offset. The append lock is held.
func (cs *counters) peek(a *Append, now time.Time) (*counter, int64, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c := cs.byStream[a.Stream]
	if c == nil || c.loading != nil {
		return nil, 0, ErrNotLoaded
	}
	awaitsRefill := c.next() < c.absorbed.RefillTo
	if awaitsRefill && !a.Imported() {
		return nil, 0, cs.reloadAfterImport(a)
	}
	if awaitsRefill && len(c.marks) == 0 && !a.reloaded { // the lost rows may have been deleted since the load
		return nil, 0, cs.reload(a)
	}
	c.appended, c.used = now, now
	return c, c.next(), nil
}

// begin adds a counter that is loading, which the caller must finish or abandon. The lock is held.
func (cs *counters) begin(stream string) *counter {
	if cs.byStream == nil {
		cs.byStream = map[string]*counter{}
	}
	cs.byStream[stream] = &counter{loading: make(chan struct{})}
	return cs.byStream[stream]
}

func (cs *counters) finish(c *counter, end topic.End, now time.Time) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	close(c.loading)
	*c = counter{absorbed: end, since: end, used: now}
}

// abandon leaves a counter to its next user, unless it is finished.
func (cs *counters) abandon(stream string, c *counter) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c.loading == nil {
		return
	}
	close(c.loading)
	if cs.byStream[stream] == c {
		delete(cs.byStream, stream)
	}
}

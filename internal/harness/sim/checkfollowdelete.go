package sim

import (
	"slices"
	"time"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

const caughtUpFollowerTold = "caught-up follower told of a delete"

// streamDelete is a requested delete of a whole stream that the catalog has applied.
type streamDelete struct {
	before segment.Pos // the position after its last row
	at     time.Time
}

// deleteRequested makes noteDeletes watch a stream.
func (k *checker) deleteRequested(stream string) {
	if _, watched := k.deletes[stream]; !watched {
		k.deletes[stream] = nil
	}
}

// noteDeletes follows each step that changes the catalog.
func (k *checker) noteDeletes(v memory.View) {
	for name, earlier := range k.deletes {
		s := v.Stream(name)
		if s == nil || !s.Deleted {
			continue
		}
		if n := len(earlier); n == 0 || earlier[n-1].before != s.LiveFrom {
			k.deletes[name] = append(earlier, streamDelete{s.LiveFrom, time.Now()})
		}
	}
}

// toldOfDelete reports whether a follower that has missed no row was right to get "deleted". A delete
// must have removed the last row that it received, or have happened during its request.
func (k *checker) toldOfDelete(f *following, end said) bool {
	justified := end.Code == "deleted" && slices.ContainsFunc(k.deletes[f.stream], func(d streamDelete) bool {
		removedItsRow := f.token != "" && !d.before.Less(f.next)
		return removedItsRow || !d.at.Before(f.began)
	})
	if justified {
		k.sim.cover.hitLocked(k.sim, caughtUpFollowerTold)
	}
	return justified
}

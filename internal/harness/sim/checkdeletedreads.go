package sim

import (
	"maps"

	"github.com/strandline/strandline/segment"
)

// ruleDeletedRead: no response has a row whose delete or trim had succeeded before the request began.
const ruleDeletedRead Rule = "deleted row read"

// beginRequest returns the check of the rows in a response.
func (k *checker) beginRequest(who string) (check func([]line)) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	liveFrom := maps.Clone(k.promised.trims)
	return func(lines []line) {
		k.sim.applying.Lock()
		defer k.sim.applying.Unlock()
		for i := range lines {
			l := &lines[i]
			if at := (segment.Pos{Epoch: l.Epoch, Seq: l.Seq}); at.Seq != 0 && at.Less(liveFrom[l.Stream]) {
				k.violated(ruleDeletedRead, "%s received %s of %q, which was deleted before the request began", who, at, l.Stream)
				return
			}
		}
	}
}

package httpapi

import (
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/segment"
)

// Tail is where followers find the writer that a process has at present. A process makes
// one and gives it to every Handler: when an epoch ends, the followers that the old
// Handler serves go on with the writer of the new one. Its zero value has none.
type Tail struct{ now atomic.Pointer[tail] }

// tail is the writer of one epoch.
type tail struct {
	writer Writer
	epoch  segment.Epoch
	shards uint32                         // of the epoch
	terms  map[segment.Shard]segment.Term // of the shards that are served here
	views  sync.Map                       // by segment.Shard, the *tail of its latest term
}

func (t *Tail) set(w Writer, epoch segment.Epoch, shards uint32) {
	now := &tail{writer: w, epoch: epoch, shards: max(shards, 1), terms: map[segment.Shard]segment.Term{}}
	for _, st := range w.Status() {
		now.terms[st.Chain.Shard] = st.Term
	}
	t.now.Store(now)
}

// termReporter is a writer whose shards can change while it runs.
type termReporter interface {
	Term(segment.Shard) segment.Term
}

// view returns the tail of one shard, or nil for term 0. Followers compare tails to notice a
// new term, so the result stays the same within a term.
func (t *tail) view(shard segment.Shard, term segment.Term) *tail {
	switch term {
	case 0:
		return nil
	case t.terms[shard]:
		return t
	}
	for {
		old, _ := t.views.LoadOrStore(shard, t)
		if view, ok := old.(*tail); ok && view.terms[shard] >= term {
			return view
		}
		t.views.CompareAndSwap(shard, old, &tail{writer: t.writer, epoch: t.epoch, shards: t.shards, terms: map[segment.Shard]segment.Term{shard: term}})
	}
}

// owner is the tail if it serves the chain, or nil.
func (t *Tail) owner(c segment.Chain) *tail {
	now := t.now.Load()
	if now == nil || now.epoch != c.Epoch {
		return nil
	}
	if w, ok := now.writer.(termReporter); ok {
		return now.view(c.Shard, w.Term(c.Shard))
	}
	if _, mine := now.terms[c.Shard]; !mine {
		return nil
	}
	return now
}

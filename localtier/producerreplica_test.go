package localtier

import (
	"testing"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/memstore"
)

func TestTakeoverReadsProducersFromAReplica(t *testing.T) {
	w := newWorld(t, 1)
	a := w.open("a")
	first := w.mustAppendAs(a, "p", 1, "p1", false)
	w.mustClose(a)
	w.set = objstore.Set{newStore(t, memstore.New(memstore.Options{})), w.set.First()}
	b := w.open("b")
	if retry := w.mustAppendAs(b, "p", 1, "p1", true); retry.First != first.First {
		t.Errorf("appended at %d, and again at %d", first.First, retry.First)
	}
	w.mustClose(b)
}

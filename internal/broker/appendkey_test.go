package broker

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A key's producer is stored, so a retry after an upgrade must derive the same one.
func TestProducerOfKeyIsStable(t *testing.T) {
	t.Parallel()
	rows := []segment.Row{{Time: -5, Txn: []byte("txn"), Payload: []byte("one")}, {Time: 7, Payload: []byte("two")}}
	want := localtier.Producer{ID: "~kUjJ-QmUNRCY5P3rM", Sequence: 4463965675900738769}
	if got := ProducerOfKey("orders", strings.Repeat("k", 300), rows); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

package httpapi

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/objstore"
)

func TestPrefixReadPreparesTheNextShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStorage(t, 2)
		s.open(false)
		defer func() { s.must(s.writer.Close(t.Context())) }()
		first, _ := nameOnShard("p/a", 0)
		kept, _ := nameOnShard("p/b", 1)
		deleted, _ := nameOnShard("p/c", 1)
		large := strings.Repeat("x", 600<<10)
		s.append(first, large, large)
		s.append(kept, "1", "2")
		s.append(deleted, "3")
		s.flush()
		gets := func() int64 {
			synctest.Wait()
			return s.stores[0].Counters().Requests[objstore.OpGet]
		}
		// read returns the rows, and the number of GETs after the first of them.
		read := func(limit int, atFirstRow func() (more bool)) (payloads, int64) {
			got, early := payloads{}, int64(0)
			q := broker.PrefixRead{Prefix: "p/", Limit: limit, Published: true}
			for row, err := range s.served.Broker.As(broker.Caller{}).ReadPrefix(t.Context(), q) {
				s.must(err)
				if len(got) == 0 {
					early = gets()
					if !atFirstRow() {
						break
					}
				}
				got[row.Stream] = append(got[row.Stream], string(row.Payload))
			}
			return got, gets() - early
		}
		if _, late := read(10, func() bool { return true }); late == 0 {
			t.Error("a read with a limit downloaded the next shard in advance")
		}
		if _, late := read(0, func() bool { return false }); late != 0 {
			t.Errorf("%d GETs after the caller stopped", late)
		}
		got, late := read(0, func() bool {
			_, err := s.cat.DeleteStream(t.Context(), deleted)
			s.must(err)
			return true
		})
		if late != 0 || !got.equal(payloads{first: {large, large}, kept: {"1", "2"}}) {
			t.Errorf("got %.10q with %d late GETs; want two streams and none", got, late)
		}
	})
}

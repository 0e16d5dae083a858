package witness_test

import (
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// requests counts the bucket requests of fn by operation and kind of key.
func (s *site) requests(fn func()) map[string]int {
	var mu sync.Mutex
	counts := map[string]int{}
	s.fault = func(c faultstore.Call) faultstore.Fault {
		mu.Lock()
		defer mu.Unlock()
		kind, _, _ := strings.Cut(strings.TrimPrefix(c.Key, "meta/"), "/")
		counts[fmt.Sprint(c.Op, " ", kind)]++
		return faultstore.Fault{}
	}
	fn()
	s.fault = nil
	return counts
}

func TestShardsShareTheCostOfDeletingSlots(t *testing.T) {
	const shards = 16
	deployment(t, shards, func(t *testing.T, s *site) {
		ctx := t.Context()
		w := s.open(s.machine())
		for i := range 20 * shards {
			_, err := w.Append(ctx, fmt.Sprint(i), []segment.Row{{}}, localtier.AckLocal)
			s.must(err)
		}
		s.must(w.Close(ctx))
		a, err := (&node.Node{Catalog: s.cat, Classes: s.classes}).NewAuditor(node.AuditorConfig{
			Duties: auditor.Config{Duties: []string{"settle", "trim-check"}}, Settle: settle.Config{SettleAge: -1},
		})
		s.must(err)
		audit := func() {
			time.Sleep(catalog.DefaultReadGrace + time.Second)
			_, err := a.Once(ctx, auditor.OnceOptions{})
			s.must(err)
		}
		audit()
		for _, want := range []map[string]int{
			{"get strandline": 1, "get witness": 1, "put witness": 1, "get rw": shards, "put rw": shards},
			// The last slot of each stopped shard is read for its producers.
			{"get strandline": 1, "get witness": 2 + shards, "put witness": 1, "put journal": 1, "get rw": shards, "get seg": 2 * shards, "delete seg": shards},
		} {
			if got := s.requests(audit); !maps.Equal(got, want) {
				t.Errorf("requests %v, want %v", got, want)
			}
		}
	})
}

func TestProcessChecksEachChainOnce(t *testing.T) {
	const shards = 8
	deployment(t, shards, func(t *testing.T, s *site) {
		guard := witness.NewGuard(s.cat, s.classes, slog.New(slog.DiscardHandler))
		n := &node.Node{Catalog: guard.Share(s.cat), Classes: s.classes, Witness: guard}
		got := s.requests(func() {
			o := s.machine()
			o.Catalog = n.WriterOptions(o.Topology).Catalog
			s.write(o, 0)
			a, err := n.NewAuditor(node.AuditorConfig{Duties: auditor.Config{Duties: []string{"settle"}}})
			s.must(err)
			_, err = a.Once(t.Context(), auditor.OnceOptions{})
			s.must(err)
			s.must(n.Witness.Scan(t.Context(), time.Now()))
		})
		if got["get rw"] != shards {
			t.Errorf("want one head read per shard, got %v", got)
		}
	})
}

func TestScanChecksOnlyItsChain(t *testing.T) {
	const shards = 8
	deployment(t, shards, func(t *testing.T, s *site) {
		s.write(s.machine(), 2)
		r, err := coldload.New(s.guard(shards).Catalog(), s.classes, coldload.Config{})
		s.must(err)
		rows := 0
		got := s.requests(func() {
			for _, err := range r.Scan(t.Context(), segment.Chain{Epoch: 1, Shard: segment.ShardOf("s", shards)}, 1) {
				s.must(err)
				rows++
			}
		})
		if rows != 2 || got["get rw"] != 1 {
			t.Errorf("%d rows with requests %v, want 2 rows and one head", rows, got)
		}
	})
}

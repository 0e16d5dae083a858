package httpapi

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// withLargeFirstShard gives shard 0 enough rows under topics/ that a prefix read prepares shard 1.
func withLargeFirstShard(t *testing.T, test func(*testing.T, *site)) {
	synctest.Test(t, func(t *testing.T) {
		s := newStorage(t, 2)
		s.enableMirror()
		s.open(false)
		defer func() { s.must(s.writer.Close(t.Context())) }()
		first, _ := nameOnShard("topics/first", 0)
		large := strings.Repeat("x", 600<<10)
		s.append(first, large, large)
		test(t, s)
	})
}

// readPrepared returns the rows of shard 1. It calls change after that shard is prepared and before its turn.
func (s *site) readPrepared(change func()) payloads {
	s.t.Helper()
	gets := func() int64 { return s.stores[0].Counters().Requests[objstore.OpGet] }
	got, changed, before := payloads{}, false, gets()
	q := broker.PrefixRead{Prefix: "topics/", Published: true}
	for row, err := range s.served.Broker.As(broker.Caller{}).ReadPrefix(s.t.Context(), q) {
		s.must(err)
		if !changed {
			synctest.Wait()
			if n := gets() - before; n < 2 {
				s.t.Fatalf("%d GETs at the first row, want one for each shard", n)
			}
			change()
			changed = true
		}
		if segment.ShardOf(row.Stream, 2) == 1 {
			got[row.Stream] = append(got[row.Stream], string(row.Payload))
		}
	}
	return got
}

// rewriteWithout moves a stream to a pack, and drops the rows with a payload.
func (s *site) rewriteWithout(stream, payload string) {
	x := tiertest.Tier{T: s.t, Catalog: s.cat, Store: s.stores[0]}
	x.Clean(tiertest.Cleaning{Streams: []string{stream}, Dead: func(row *segment.Row) bool { return string(row.Payload) == payload }})
}

func TestPreparedShardMissesNoAbort(t *testing.T) {
	t.Parallel()
	withLargeFirstShard(t, func(t *testing.T, s *site) {
		s.enableTopics()
		stream := partitionOnShard1("t")
		s.append(stream, "a")
		aborted := s.begin("id", stream).write("aborted")
		aborted.abort()
		s.begin("id", stream).write("b").commit()
		s.flush()
		got := s.readPrepared(func() {
			s.rewriteWithout(stream, "aborted")
			aborted.change(func(u *txn.Update) { u.Forget(aborted.Number) })
			view, err := s.served.Broker.Outcomes().Refresh(t.Context()) // as any other read may do
			s.must(err)
			if view.Of(aborted.Number) != txn.Committed {
				t.Fatal("the broker still knows the abort")
			}
		})
		if want := (payloads{stream: {"a", "b"}}); !got.equal(want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestPreparedShardChangesBeforeItsTurn(t *testing.T) {
	t.Parallel()
	changed, _ := nameOnShard("topics/changed", 1)
	kept, _ := nameOnShard("topics/kept", 1)
	unselected, _ := nameOnShard("unselected", 1)
	trim := func(s *site) {
		_, err := s.cat.TrimStream(s.t.Context(), changed, segment.Pos{Epoch: 1, Seq: 2})
		s.must(err)
	}
	remove := func(s *site) {
		_, err := s.cat.DeleteStream(s.t.Context(), changed)
		s.must(err)
	}
	compact := func(s *site) {
		x := tiertest.Tier{T: s.t, Catalog: s.cat, Store: s.stores[0]}
		x.Clean(tiertest.Cleaning{Streams: []string{changed, kept}, Dead: func(*segment.Row) bool { return false }})
		for id := range segment.ID(2) {
			_, err := s.stores[0].Delete(s.t.Context(), []string{segment.SlotKey(segment.Chain{Epoch: 1, Shard: 1}, id+1)})
			s.must(err)
		}
	}
	for name, c := range map[string]struct {
		change func(*site)
		want   payloads
	}{
		"trim":                {trim, payloads{changed: {"2", "3"}, kept: {"a", "b"}}},
		"delete":              {remove, payloads{kept: {"a", "b"}}},
		"compaction":          {compact, payloads{changed: {"1", "2", "3"}, kept: {"a", "b"}}},
		"compaction and trim": {func(s *site) { compact(s); trim(s) }, payloads{changed: {"2", "3"}, kept: {"a", "b"}}},
	} {
		// A gap between the selected rows makes the scan compare its plan with the catalog again.
		for layout, hasGap := range map[string]bool{"consecutive rows": false, "with a gap": true} {
			t.Run(name+", "+layout, func(t *testing.T) {
				withLargeFirstShard(t, func(t *testing.T, s *site) {
					s.append(changed, "1", "2")
					s.append(kept, "a")
					s.flush()
					if hasGap {
						s.append(unselected, "x")
					}
					s.append(changed, "3")
					s.append(kept, "b")
					s.flush()
					if got := s.readPrepared(func() { c.change(s) }); !got.equal(c.want) {
						t.Errorf("got %q, want %q", got, c.want)
					}
				})
			})
		}
	}
}

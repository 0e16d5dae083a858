package rebuild_test

import (
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

// backUp returns a function that puts back the objects that now have a prefix.
func (s *site) backUp(prefix string) (restore func()) {
	bodies := map[string][]byte{}
	for _, key := range s.keys(prefix) {
		bodies[key] = s.get(key)
	}
	return func() {
		for key, body := range bodies {
			s.put(key, body)
		}
	}
}

// Each history is what can have happened to a topic with one record, and says whether cleaning can have removed that.
var cleaningHistories = map[string]struct {
	write   func(*txnSite) (later func())
	cleaned bool
}{
	"plain": {write: func(s *txnSite) func() {
		s.committed(1)
		return func() {}
	}},
	"forgotten abort": {cleaned: true, write: func(s *txnSite) func() {
		n := s.aborted()
		return func() { s.change(func(u *txn.Update) { u.Forget(n) }) }
	}},
	"once compacted": {cleaned: true, write: func(s *txnSite) func() {
		must(s.Catalog.UpdateState(s.ctx, catalog.StateChange{Key: topic.TopicKeys + "t", Value: []byte(`{"was_compacted":true}`), Expect: catalog.AnyVersion}))
		s.checkpoint()
		s.committed(1)
		return func() {}
	}},
}

func TestOldSlotDoesNotReturnCleanedRecords(t *testing.T) {
	t.Parallel()
	for name, history := range cleaningHistories {
		t.Run(name, func(t *testing.T) {
			onTxnSite(t, false, func(s *txnSite) {
				later := history.write(s)
				restore := s.backUp("seg/")
				s.compact()
				packs := s.keys("pack/")
				s.slot("big")
				s.slot("big")
				s.drain()
				later()
				s.cut()
				s.delete(packs...)
				restore()
				r := s.rebuild()
				rows, err := s.read(partition, segment.Pos{})
				if refused := history.cleaned; r.Incomplete() != refused || (err != nil) != refused || (len(rows) == 0) != refused || hasNote(r, "is not used") != refused {
					s.Errorf("read %d rows (%v) after %+v", len(rows), err, r)
				}
			})
		})
	}
}

func TestRebuildReportsAnOldPackThatMayHaveCleanedRecords(t *testing.T) {
	t.Parallel()
	for name, history := range cleaningHistories {
		t.Run(name, func(t *testing.T) {
			onTxnSite(t, false, func(s *txnSite) {
				later := history.write(s)
				s.committed(2)
				s.drain()
				restore := s.backUp("pack/")
				(&tiertest.Tier{T: s.T, Catalog: s.Catalog, Store: s.store}).Clean(tiertest.Cleaning{
					Streams: []string{partition}, Dead: func(r *segment.Row) bool { return r.Seq == 1 },
				})
				s.drain()
				later()
				s.cut()
				if r := s.rebuild(); hasNote(r, "came from a backup") {
					s.Errorf("nothing is lost yet: %+v", r)
				}
				s.delete(slices.Concat(s.keys("pack/"), s.keys("stream/"))...)
				restore()
				if r := s.rebuild(); hasNote(r, "came from a backup") != history.cleaned {
					s.Errorf("report: %+v", r)
				}
			})
		})
	}
}

func TestRestoreWarnsOfOldCopiesOnlyIfRowsAreMissing(t *testing.T) {
	t.Parallel()
	for _, laterRows := range []bool{false, true} {
		onTxnSite(t, false, func(s *txnSite) {
			cleaningHistories["once compacted"].write(s)
			s.cut()
			restore := s.backUp("")
			if laterRows {
				s.committed(2)
			}
			s.drain()
			s.delete(s.keys("")...)
			restore()
			s.put(rebuild.RestoreKey, []byte("{}"))
			r := s.rebuild(func(o *rebuild.Options) { o.Previous = s.Direct })
			if r.Rows != 1 || r.Incomplete() != laterRows || r.DeletedMayReturn != laterRows || hasNote(r, "came from a backup") != laterRows || hasNote(r, "delete it") {
				s.Errorf("later rows %t: %+v", laterRows, r)
			}
		})
	}
}

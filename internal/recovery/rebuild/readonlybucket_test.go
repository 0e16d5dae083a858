package rebuild_test

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// whileFull runs do with a bucket that rejects every write and allows deletes.
func (s *site) whileFull(do func()) {
	classes := s.Classes
	s.Classes = objstore.Classes{"standard": {newStore(faultstore.Wrap(s.store.Driver(), func(c faultstore.Call) (f faultstore.Fault) {
		if c.Op == objstore.OpPut {
			f = faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrNoSpace}
		}
		return f
	}))}}
	s.use(s.Direct)
	do()
	s.Classes = classes
	s.use(s.Direct)
}

func TestFullBucketDeletesMarkedSlots(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.compact()
		time.Sleep(catalog.DefaultReadGrace)
		s.compact()
		s.get(segment.SlotKey(firstChain, 1))
		s.whileFull(func() {
			_, err := must(s.NewAuditor(node.AuditorConfig{})).Once(s.ctx, auditor.OnceOptions{Linger: 2 * catalog.DefaultReadGrace})
			if slots := s.keys("seg/"); len(slots) > 0 {
				s.Errorf("%v were not deleted: %v", slots, err)
			}
		})
		s.recovers()
	})
}

// Two writers get the same term here, because only the first one's disk records its restart.
func TestRowsOfAnUnrecordedTermCanBeSalvaged(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.stop()
		cat, dir := s.Direct.(*memory.Catalog), s.Dir
		backup := cat.Snapshot()
		s.whileFull(func() {
			must(s.open().Append(s.ctx, "a", []segment.Row{{}}, localtier.AckLocal))
			s.abandon()
		})
		cat.Restore(backup)
		s.Dir = "/other"
		s.slot("a", "a")
		s.drain()
		s.Dir = dir
		o := s.WriterOptions(must(cat.Topologies(s.ctx))[0])
		o.Config.WAL.FS, o.Config.MinFreeDisk = s.disk, -1
		if _, err := localtier.Open(s.ctx, o); !errors.Is(err, catalog.ErrRolledBack) {
			s.Fatalf("the first writer started with %v", err)
		}
		s.recovers()
		if rows := s.quarantined(); rows != 1 {
			s.Errorf("%d rows to salvage, want 1", rows)
		}
	})
}

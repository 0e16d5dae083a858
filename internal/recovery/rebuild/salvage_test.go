package rebuild_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// appendAt appends one row of stream "s" for each time.
func (s *site) appendAt(p localtier.Producer, ack localtier.Ack, times ...int64) {
	var rows []segment.Row
	for _, at := range times {
		rows = append(rows, segment.Row{Time: at, Payload: []byte("row")})
	}
	if len(rows) > 0 {
		must(s.open().AppendWith(s.ctx, "s", rows, localtier.AppendOptions{Producer: p, Ack: ack}))
	}
}

// failOver replaces the writer. The returned function restarts it, and salvages its disk.
func (s *site) failOver() (salvage func() localtier.SalvageResult) {
	o := s.WriterOptions(must(s.Catalog.Topologies(s.ctx))[0])
	o.Config.WAL.FS, o.Config.MinFreeDisk, o.Steal = powercut.New(), -1, true
	next := must(localtier.Open(s.ctx, o))
	s.abandon()
	s.writer = next
	return s.salvage
}

func (s *site) salvage() localtier.SalvageResult { return s.salvageWith(localtier.SalvageOptions{}) }

func (s *site) salvageWith(o localtier.SalvageOptions) localtier.SalvageResult {
	s.stop()
	s.quarantined()
	w := s.open()
	o.Catalog, o.Classes, o.FS, o.Shards, o.Send = s.Catalog, s.Classes, s.disk, 1, w.AppendWith
	o.Flush = func(ctx context.Context, _ segment.Shard) error { return w.Flush(ctx) }
	return must(localtier.SalvageWith(s.ctx, must(localtier.ListQuarantineOn(s.ctx, s.disk, s.Dir+"/writer"))[0], o))
}

// The writer lists the rows of two lost slots for salvage, and then a rebuild recovers one or both.
func TestSalvageSkipsRowsThatALaterRebuildRecovered(t *testing.T) {
	for name, c := range map[string]struct {
		putBack   []segment.ID
		compacted bool
		appended  uint64
	}{
		"first":             {putBack: []segment.ID{2}, appended: 2},
		"second":            {putBack: []segment.ID{3}, appended: 1},
		"both":              {putBack: []segment.ID{2, 3}},
		"first, compacted":  {putBack: []segment.ID{2}, compacted: true, appended: 2},
		"second, compacted": {putBack: []segment.ID{3}, compacted: true, appended: 1},
		"both, compacted":   {putBack: []segment.ID{2, 3}, compacted: true},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("a")
				s.slot("a")
				s.slot("a", "a")
				s.abandon()
				restore := map[segment.ID]func(){2: s.damageSlot(2, false), 3: s.damageSlot(3, false)}
				s.rebuild()
				if rows := s.quarantined(); rows != 3 {
					s.Fatalf("%d rows are quarantined, want 3", rows)
				}
				s.stop()
				for _, id := range c.putBack {
					restore[id]()
				}
				if s.rebuild(); c.compacted {
					s.drain()
				}
				if got := s.salvage(); got.Rows != c.appended || got.Resent["a"] != 3-c.appended {
					s.Errorf("%+v, want %d of 3 rows appended", got, c.appended)
				}
			})
		})
	}
}

func TestSalvageBringsNoErasedRowBack(t *testing.T) {
	for _, includeDeleted := range []bool{false, true} {
		onSite(t, func(s *site) {
			s.slot("other")
			s.appendAt(localtier.Producer{}, localtier.AckShared, 1, 2, 3)
			s.slot("other")
			s.abandon()
			var middle erasure.SeqsBuilder
			middle.Add(must(s.Catalog.Stream(s.ctx, "s")).Last.Seq - 1)
			commit := must(erasure.Prepare(s.ctx, s.Catalog, []erasure.Entry{{Chain: segment.Chain{Epoch: 1}, Stream: erasure.TagOf("s"), Seqs: middle.Seqs()}}))
			s.ok(journal.Batch(s.ctx, func(ctx context.Context) error {
				_, err := s.Catalog.UpdateState(ctx, commit.Changes...)
				return err
			}))
			s.damageSlot(2, false)
			s.rebuild()
			if got := s.salvageWith(localtier.SalvageOptions{IncludeDeleted: includeDeleted}); got.Rows != 2 || got.Masked["s"] != 1 {
				s.Errorf("%+v, want 2 of 3 rows appended", got)
			}
		})
	}
}

// Slot 2 is the next owner's fence, and slot 3 has its first row.
func TestSalvageAfterTheNextOwnersSlotIsLost(t *testing.T) {
	p := localtier.Producer{ID: "p", Sequence: 1}
	retry := func(s *site) { s.appendAt(p, localtier.AckShared, 1, 2, 3, 4) }
	for name, c := range map[string]struct {
		then func(*site)
		lost []segment.ID
	}{
		"resent":            {retry, []segment.ID{3}},
		"resent, no fence":  {retry, []segment.ID{2, 3}},
		"trimmed":           {func(s *site) { s.slot("s"); s.trim("s", 1) }, []segment.ID{3}},
		"deleted":           {func(s *site) { s.slot("s"); s.remove("s") }, []segment.ID{3}},
		"deleted, no fence": {func(s *site) { s.remove("s") }, []segment.ID{2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("other")
				s.appendAt(p, localtier.AckLocal, 1, 2, 3, 4)
				salvage := s.failOver()
				s.slot("s", "other")
				c.then(s)
				s.slot("other")
				s.stop()
				for _, id := range c.lost {
					s.delete(segment.SlotKey(firstChain, id))
				}
				s.rebuild()
				if got := salvage(); got.Rows != 0 || got.Skipped["s"]+got.Resent["s"] != 4 {
					s.Errorf("%+v, want all 4 rows left out", got)
				}
			})
		})
	}
}

func TestTrimByTimeAppliesToSalvage(t *testing.T) {
	for name, c := range map[string]struct {
		before, after []int64 // published around the failover
		skipped       uint64
		live          int // after the trim
	}{
		"unknown stream":            {nil, nil, 2, 0},
		"all rows are older":        {[]int64{1}, nil, 2, 0},
		"only newer rows":           {nil, []int64{20}, 2, 1},
		"older and newer rows":      {[]int64{1}, []int64{20}, 2, 1},
		"stops before the failover": {[]int64{1, 20}, nil, 0, 1},
		"passes the failover":       {[]int64{1}, []int64{5, 20}, 4, 1},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				var none localtier.Producer
				s.appendAt(none, localtier.AckShared, c.before...)
				for _, times := range [][]int64{{2}, {3, 10}, {4}} {
					s.appendAt(none, localtier.AckLocal, times...)
				}
				salvage := s.failOver()
				s.slot("other")
				s.appendAt(none, localtier.AckShared, c.after...)
				for _, at := range []int64{3, 10, 2} {
					if _, _, err := streamops.New(s.Catalog, s.Classes, s.reader()).TrimBefore(s.ctx, "s", time.Unix(0, at)); !errors.Is(err, catalog.ErrNotFound) {
						s.ok(err)
					}
				}
				if rows, err := s.read("s", segment.Pos{}); len(rows) != c.live {
					s.Errorf("%d rows are live, want %d: %v", len(rows), c.live, err)
				}
				s.stop()
				s.rebuild()
				if got := salvage(); got.Skipped["s"] != c.skipped || got.Rows != 4-c.skipped || len(got.Uncertain) > 0 {
					s.Errorf("%+v, want %d rows skipped", got, c.skipped)
				}
			})
		})
	}
}

// No slot shows that there was a takeover, and the trim's position is also that of an old row.
func TestSalvageAppliesATrimAfterAllOfTheNextOwnersSlotsAreLost(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("other")
		s.appendAt(localtier.Producer{}, localtier.AckLocal, 1, 2, 3, 4)
		salvage := s.failOver()
		s.slot("other", "s", "s", "other")
		s.trim("s", 1)
		s.stop()
		for id := segment.ID(2); id < must(s.Catalog.Chain(s.ctx, firstChain)).AbsorbedEnd; id++ {
			s.delete(segment.SlotKey(firstChain, id))
		}
		s.rebuild()
		if got := salvage(); got.Rows != 0 || got.Skipped["s"] != 4 {
			s.Errorf("%+v, want all 4 rows left out", got)
		}
	})
}

func TestSalvageListsATrimWithinLostSlots(t *testing.T) {
	for name, c := range map[string]struct {
		emptySlot bool // slot 4 has no rows, like a fence
		lost      []segment.ID
		uncertain int
	}{
		"fence and first rows":                  {false, []segment.ID{2, 3}, 1},
		"before an empty slot":                  {true, []segment.ID{2, 3}, 1},
		"slot that ends where the old rows end": {false, []segment.ID{2, 4}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("other")
				s.appendAt(localtier.Producer{}, localtier.AckLocal, 1, 2, 3, 4)
				salvage := s.failOver()
				s.slot("other", "s", "other")
				if c.emptySlot {
					must(s.writer.CreateConsumer(s.ctx, 0, "c", 0))
					s.ok(s.writer.Flush(s.ctx))
				}
				s.slot("s")
				s.trim("s", 1)
				s.slot("other")
				s.stop()
				for _, id := range c.lost {
					s.delete(segment.SlotKey(firstChain, id))
				}
				s.rebuild()
				if got := salvage(); got.Rows != 0 || got.Skipped["s"] != 4 || len(got.Uncertain) != c.uncertain {
					s.Errorf("%+v, want all 4 rows left out, and %d uncertain streams", got, c.uncertain)
				}
			})
		})
	}
}

// The writer starts only after the catalog has lost the row of the lost slot, or a fence has taken its key.
func TestLostSlotStaysSalvageable(t *testing.T) {
	for name, meanwhile := range map[string]func(s *site){
		"at once":                      func(*site) {},
		"after an audit":               func(s *site) { s.drain() },
		"after an audit and a rebuild": func(s *site) { s.drain(); s.rebuild() },
	} {
		for key, fenced := range map[string]bool{"free key": false, "fence at the key": true} {
			t.Run(name+"/"+key, func(t *testing.T) {
				onSite(t, func(s *site) {
					s.slot("a")
					s.slot("a", "a")
					s.slot("a")
					s.abandon()
					s.damageSlot(2, false)
					if fenced {
						upload := s.damageSlot(3, false)
						s.rebuild()
						upload()
					}
					s.rebuild()
					meanwhile(s)
					if rows := s.quarantined(); rows != 2 {
						s.Fatalf("%d rows are quarantined, want the 2 of the lost slot", rows)
					}
					if got := s.salvage(); got.Rows != 2 {
						s.Errorf("%+v, want 2 rows appended", got)
					}
				})
			})
		}
	}
}

// No slot says which streams slot 2 had, so its loss is marked in stream "a", and is deleted with that
// stream. The catalog's row for the deleted slot 4 then spans the lost rows.
func TestLostRowsOfAnUnknownStreamAreSalvaged(t *testing.T) {
	removeMarked := func(s *site) { s.remove("a"); s.drain() }
	for name, c := range map[string]struct {
		ignorePossibleLoss bool
		meanwhile          func(s *site)
		appended           uint64
	}{
		"at once":                      {false, func(*site) {}, 2},
		"after an audit":               {false, (*site).drain, 2},
		"ignored, after an audit":      {true, (*site).drain, 2},
		"after a delete":               {false, removeMarked, 1},
		"ignored, after a delete":      {true, removeMarked, 1},
		"after a delete and a rebuild": {false, func(s *site) { removeMarked(s); s.rebuild() }, 1},
		"rebuilt before an audit":      {false, func(s *site) { s.remove("a"); s.ok(s.MaintainJournal(s.ctx)); s.rebuild() }, 1},
	} {
		for when, judgedEarly := range map[string]bool{"writer restarts first": true, "writer restarts last": false} {
			t.Run(name+"/"+when, func(t *testing.T) {
				onSite(t, func(s *site) {
					s.slot("a")
					s.slot("only here")
					s.slot("a")
					s.slot("a")
					s.abandon()
					s.damageSlot(2, false)
					s.damageSlot(3, false)
					if judgedEarly {
						upload := s.damageSlot(4, false)
						s.rebuild()
						s.quarantined()
						s.stop()
						upload()
					}
					s.rebuild(func(o *rebuild.Options) { o.IgnorePossibleLoss = c.ignorePossibleLoss })
					c.meanwhile(s)
					if s.quarantined() == 0 {
						s.Fatal("the writer has deleted its copy of the lost slots")
					}
					if got := s.salvage(); got.Rows != c.appended {
						s.Errorf("%+v, want %d rows appended", got, c.appended)
					}
					if rows, err := s.read("only here", segment.Pos{}); len(rows) != 1 {
						s.Errorf("read %v with error %v, want the row of slot 2", rows, err)
					}
				})
			})
		}
	}
}

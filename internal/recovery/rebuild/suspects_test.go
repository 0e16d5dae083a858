package rebuild_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

// loseSlot deletes a slot and the next one's summary of it, and returns a function that restores the slot.
func (s *site) loseSlot(c segment.Chain, id segment.ID) (restore func()) {
	s.stop()
	key, next := segment.SlotKey(c, id), segment.SlotKey(c, id+1)
	body, meta := s.get(key), must(s.store.Head(s.ctx, key)).Meta
	nextBody, nextMeta := s.get(next), must(s.store.Head(s.ctx, next)).Meta
	delete(nextMeta, segment.MetaPreviousRows)
	s.delete(key, next)
	must(s.store.PutOnce(s.ctx, next, nextBody, nextMeta))
	return func() { must(s.store.PutOnce(s.ctx, key, body, meta)) }
}

func (s *site) expectScanLost(c segment.Chain) {
	s.Helper()
	var last error
	for _, err := range s.reader().Scan(s.ctx, c, 0) {
		last = err
	}
	if !errors.Is(last, coldload.ErrLost) {
		s.Fatalf("the scan ended with %v, want ErrLost", last)
	}
}

func TestStreamsOfAnUndescribedSlot(t *testing.T) {
	chain := segment.Chain{Epoch: 2}
	for name, then := range map[string]func(s *site, restore func()){
		"restored": func(s *site, restore func()) {
			restore()
			s.recovers()
			s.converges()
		},
		"rebuilt later": func(s *site, _ func()) {
			s.slot("new", "ends")
			s.remove("begins")
			s.drain()
			s.expectMissing(s.rebuild(), "ends:3-5", "idle:3-5", "older:3-5")
			s.checkStream("new")
		},
		"ignored": func(s *site, _ func()) {
			s.expectMissing(s.rebuild(func(o *rebuild.Options) { o.IgnorePossibleLoss = true }), "~audit/0:3-5")
			s.expectMissing(s.rebuild(), "~audit/0:3-5")
			s.drain()
			s.checkStream("idle")
			s.expectScanLost(chain)
		},
		"trimmed": func(s *site, _ func()) {
			must(s.Catalog.TrimStream(s.ctx, "begins", segment.Pos{Epoch: 2, Seq: 6}))
			s.want["begins"] = s.want["begins"][1:]
			s.drain()
			s.checkStream("begins")
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("older")
				s.recovers()
				s.slot("ends", "idle")
				s.slot("ends", "begins", "older")
				s.slot("begins", "trimmed", "trimmed")
				s.trim("trimmed", 1)
				restore := s.loseSlot(chain, 2)
				s.expectMissing(s.rebuild(), ":3-5", "begins:3-5", "ends:3-5", "idle:3-5", "older:3-5")
				for _, name := range []string{"begins", "ends", "older"} {
					s.expectLost(name)
				}
				s.expectScanLost(chain)
				s.checkStream("trimmed")
				then(s, restore)
			})
		})
	}
}

func TestDeletedStreamWithAPossibleLoss(t *testing.T) {
	ignore := func(o *rebuild.Options) { o.IgnorePossibleLoss = true }
	for name, then := range map[string]func(s *site, restore func()){
		"ignored":       func(s *site, _ func()) { s.rebuild(ignore) },
		"deleted again": func(s *site, _ func()) { s.remove("gone") },
		"restored": func(s *site, restore func()) {
			restore()
			s.recovers()
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("gone", "reused")
				s.slot("a")
				s.slot("a")
				s.remove("gone")
				s.remove("reused")
				restore := s.loseSlot(firstChain, 2)
				for range 2 {
					s.rebuild()
					s.expectLost("gone")
				}
				s.slot("reused")
				s.stop()
				then(s, restore)
				for stream, want := range map[string]bool{"gone": true, "reused": false, "a": false} {
					if got := must(s.Catalog.Stream(s.ctx, stream)).Deleted; got != want {
						s.Errorf("stream %s: deleted is %t, want %t", stream, got, want)
					}
				}
			})
		})
	}
}

func TestLostSlotWithManyStreams(t *testing.T) {
	onSite(t, func(s *site) {
		var names []string
		for i := range 120 {
			names = append(names, fmt.Sprint("stream-", i))
		}
		s.slot(names...)
		s.slot(names[:100]...)
		s.slot(names[110:]...)
		s.stop()
		s.delete(segment.SlotKey(firstChain, 2))
		for range 2 {
			s.rebuild()
			s.drain()
			for _, name := range names[:100] {
				s.expectLost(name)
			}
			for _, name := range names[100:] {
				s.checkStream(name)
			}
			s.expectScanLost(firstChain)
		}
	})
}

func TestSummarySurvivesAChangeOfWriter(t *testing.T) {
	for _, dir := range []string{"/data", "/other"} {
		onSite(t, func(s *site) {
			s.slot("around")
			s.slot("only")
			s.stop()
			s.Dir = dir
			s.slot("around")
			s.stop()
			s.delete(segment.SlotKey(firstChain, 2))
			s.expectMissing(s.rebuild(), "only:2-2")
			s.checkStream("around")
		})
	}
}

func TestInterleavedLossWithoutAJournal(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a", "big", "a")
		s.compact()
		s.slot("a", "big", "a", "big", "a")
		s.drain()
		s.delete(slices.Max(s.keys(segment.ObjPrefix)))
		s.dropJournal()
		s.expectMissing(s.rebuild(), ":1-8", "big:5-7")
		s.expectLost("big")
		s.checkStream("a")
	})
}

func TestCompactedObjectSpansALostSlot(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("trimmed", "a", "big")
		s.slot("big")
		s.slot("a")
		s.trim("trimmed", 1)
		var rows []segment.Row
		for _, r := range s.want["a"] {
			rows = append(rows, segment.Row{Seq: r.Seq, Payload: []byte(r.text)})
		}
		s.put(segment.StreamKey("a", 1, 2, 0), encodeObject("a", rows[:1], rows[1:]))
		s.loseSlot(firstChain, 2)
		s.rebuild()
		s.expectLost("big")
		s.checkStream("a")
	})
}

func TestSweepKeepsAnObjectRestoredAfterARebuild(t *testing.T) {
	onSite(t, func(s *site) {
		key := s.threeObjects()[1]
		body := s.get(key)
		s.delete(key)
		s.expectMissing(s.rebuild(), "big:4-5")
		s.put(key, body)
		time.Sleep(48 * time.Hour)
		sweeper := must(s.NewAuditor(node.AuditorConfig{Duties: auditor.Config{Sweep: true}}))
		must(sweeper.Once(s.ctx, auditor.OnceOptions{Linger: 90 * time.Minute}))
		s.recovers()
	})
}

func TestSlotsDueForDeletionBeforeALostOne(t *testing.T) {
	onSite(t, func(s *site) {
		s.compact() // the first checkpoint, which must not list these rows
		for _, name := range []string{"a", "a", "lost", "a"} {
			s.slot(name)
		}
		s.compact()
		time.Sleep(catalog.DefaultReadGrace)
		if s.compact(); must(s.Catalog.Chain(s.ctx, firstChain)).Condemned != 5 {
			s.Fatal("the slots are not marked for deletion")
		}
		s.delete(append(s.keys(segment.PackPrefix), segment.SlotKey(firstChain, 3))...)
		for range 2 {
			s.expectMissing(s.rebuild(), "lost:3-3")
			s.drain()
			s.checkStream("a")
		}
	})
}

func TestDeletedRowsOfALostSlotAreNotSalvaged(t *testing.T) {
	forget := func(s *site) {
		for range 4 {
			s.drain()
			time.Sleep(7 * 24 * time.Hour)
		}
	}
	for name, c := range map[string]struct {
		remove        func(s *site)
		beforeSalvage func(s *site)
		want          map[string]int // salvaged rows
	}{
		"deleted":               {func(s *site) { s.remove("secret") }, func(*site) {}, map[string]int{"a": 3}},
		"deleted and forgotten": {func(s *site) { s.remove("secret") }, forget, map[string]int{"a": 3}},
		"trimmed within it":     {func(s *site) { s.trim("secret", 1) }, func(*site) {}, map[string]int{"a": 3, "secret": 1}},
		"trimmed after it":      {func(s *site) { s.trim("secret", 3) }, func(*site) {}, map[string]int{"a": 3}},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("a")
				s.slot("a", "secret", "a", "secret", "a")
				s.slot("secret")
				s.stop()
				c.remove(s)
				s.delete(segment.SlotKey(firstChain, 2))
				s.rebuild()
				c.beforeSalvage(s)
				s.salvage()
				for _, stream := range []string{"a", "secret"} {
					if rows, err := s.read(stream, segment.Pos{Epoch: 2}); len(rows) != c.want[stream] {
						s.Errorf("%d rows of %s were salvaged, want %d: %v", len(rows), stream, c.want[stream], err)
					}
				}
			})
		})
	}
}

func TestLostSlotDirectlyAfterThoseDueForDeletion(t *testing.T) {
	onSite(t, func(s *site) {
		s.compact() // the first checkpoint, which must not list these rows
		s.slot("a")
		s.slot("a")
		s.compact()
		time.Sleep(catalog.DefaultReadGrace)
		if s.compact(); must(s.Catalog.Chain(s.ctx, firstChain)).Condemned != 3 {
			s.Fatal("the slots are not marked for deletion")
		}
		s.slot("lost")
		s.slot("a")
		s.delete(append(s.keys(segment.PackPrefix), segment.SlotKey(firstChain, 3))...)
		s.expectMissing(s.rebuild(), "lost:3-3")
		s.checkStream("a")
	})
}

// Compacted rows of later slots say nothing about where a lost slot began.
func TestLostSlotBetweenCompactedOnes(t *testing.T) {
	for name, lose := range map[string]func(*site){
		"alone":               func(s *site) { s.delete(segment.SlotKey(firstChain, 2)) },
		"without its summary": func(s *site) { s.loseSlot(firstChain, 2) },
		"with the one before": func(s *site) { s.loseSlot(firstChain, 2); s.delete(segment.SlotKey(firstChain, 1)) },
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.compact() // the first checkpoint, which must not list these rows
				s.slot("a")
				s.slot("big")
				s.slot("a", "a")
				s.compact()
				s.slot("big")
				s.trim("a", 2)
				s.stop()
				row := must(s.Catalog.Chain(s.ctx, firstChain))
				s.put(segment.HeadKey(firstChain), must(segment.EncodeHead(&segment.Head{
					Epoch: 1, Term: row.Term, AbsorbedEnd: row.AbsorbedEnd, NextSeq: row.NextSeq, LastUUID: row.LastUUID,
					Trimmed: 1, Condemned: 2,
				})))
				s.delete(s.keys(segment.ObjPrefix)...)
				lose(s)
				for range 2 {
					if r := s.rebuild(); !r.Incomplete() {
						s.Errorf("the loss was not reported: %+v", r)
					}
					s.expectLost("big")
					s.checkStream("a")
				}
			})
		})
	}
}

// The stream's first ref follows its possible losses in earlier epochs, which turn out to hold none of its rows.
func TestPossibleLossesInEarlierEpochsAreCleared(t *testing.T) {
	for name, batches := range map[string][][]int{
		"together":     {{0, 1, 2}},
		"oldest first": {{0}, {1}, {2}},
		"newest first": {{2}, {1}, {0}},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				for range 2 {
					for range 5 {
						s.slot("a")
					}
					s.reshard(2)
					s.reshard(1)
				}
				s.slot("later")
				restore := []func(){s.loseSlot(firstChain, 2), s.loseSlot(firstChain, 4), s.loseSlot(segment.Chain{Epoch: 3}, 2)}
				s.dropJournal()
				s.rebuild()
				for _, batch := range batches {
					s.expectLost("later")
					for _, i := range batch {
						restore[i]()
					}
					s.rebuild()
				}
				s.checkRows()
				s.recoversFully()
			})
		})
	}
}

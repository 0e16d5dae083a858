package rebuild_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

func (s *site) expectLost(name string) {
	s.Helper()
	if rows, err := s.read(name, segment.Pos{}); !errors.Is(err, coldload.ErrLost) {
		s.Fatalf("stream %s: read %v with error %v, want ErrLost", name, rows, err)
	}
}

// threeObjects stores the seqs 1-2, 4-5 and 7-8 of "big" in an object each, and 3, 6 and 9 in packs.
func (s *site) threeObjects() []string {
	for range 3 {
		s.slot("big", "big", "a")
		s.compact()
	}
	s.drain()
	return s.keys(segment.ObjPrefix)
}

func TestLostObjectIsNamed(t *testing.T) {
	damages := map[string]func(*site, string){
		"missing":   func(s *site, key string) { s.delete(key) },
		"truncated": func(s *site, key string) { s.put(key, s.get(key)[:60]) },
		"bad chunk": func(s *site, key string) { s.put(key, append([]byte("xx"), s.get(key)[2:]...)) },
	}
	for name, damage := range damages {
		for i, want := range []string{"big:2-2", "big:4-5", "big:7-8"} {
			t.Run(fmt.Sprint(name, i), func(t *testing.T) {
				onSite(t, func(s *site) {
					key := s.threeObjects()[i]
					body := s.get(key)
					s.trim("big", 1)
					damage(s, key)
					for range 2 {
						s.expectMissing(s.rebuild(), want)
						s.expectLost("big")
						s.checkStream("a")
					}
					s.put(key, body)
					s.recovers()
				})
			})
		}
	}
}

func TestBucketWithoutJournal(t *testing.T) {
	for name, test := range map[string]func(s *site, keys []string){
		"complete": func(s *site, _ []string) {
			s.dropJournal()
			if r := s.recovers(); !r.Verified || !strings.Contains(fmt.Sprint(r.Notes), "Retention") {
				s.Errorf("%+v", r)
			}
		},
		"trimmed": func(s *site, _ []string) {
			s.trim("big", 2)
			s.drain()
			s.dropJournal()
			for range 2 {
				if r := s.recovers(); r.Verified || !strings.Contains(fmt.Sprint(r.Notes), "unverified") {
					s.Errorf("%+v", r)
				}
			}
		},
		"missing": func(s *site, keys []string) {
			s.delete(keys[1])
			s.dropJournal()
			s.expectMissing(s.rebuild(), ":4-5", "a:4-5", "big:4-5")
			s.expectLost("big")
		},
		"corrupt": func(s *site, keys []string) {
			s.put(keys[1], []byte("junk"))
			s.dropJournal()
			s.expectMissing(s.rebuild(), "big:4-6")
			s.checkStream("a")
		},
		"previous catalog": func(s *site, keys []string) {
			s.delete(keys[1])
			s.trim("a", 1)
			s.dropJournal()
			s.expectMissing(s.rebuild(func(o *rebuild.Options) { o.Previous = s.Catalog }), "big:4-5")
			s.checkStream("a")
		},
	} {
		t.Run(name, func(t *testing.T) { onSite(t, func(s *site) { test(s, s.threeObjects()) }) })
	}
}

func TestAcceptedLossStaysLost(t *testing.T) {
	onSite(t, func(s *site) {
		must(s.Catalog.AcceptLoss(s.ctx, s.threeObjects()[1], "big"))
		for range 2 {
			if r := s.rebuild(); !r.Verified {
				s.Errorf("%+v", r)
			}
			s.expectLost("big")
			s.drain()
		}
	})
}

func TestLostSlotCanBeSalvaged(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("early", "a")
		s.slot("a", "a")
		s.slot("a", "late")
		s.stop()
		s.delete(segment.SlotKey(firstChain, 2))
		s.expectMissing(s.rebuild(), "a:3-4")
		if r := must(check.Fsck(s.ctx, s.Catalog, s.Classes, check.Config{})); r.RottenTotal != 0 || r.LostTotal != 1 {
			s.Errorf("want one loss and no rotten object: %+v", r)
		}
		s.expectLost("a")
		s.checkStream("early")
		s.checkStream("late")
		if rows := s.quarantined(); rows != 2 {
			s.Errorf("%d rows to salvage, want 2", rows)
		}
	})
}

func TestNextSlotNamesTheStreamsOfALostOne(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("around", "ends")
		s.slot("begins", "ends", "only", "begins")
		s.slot("around", "begins")
		s.stop()
		s.delete(segment.SlotKey(firstChain, 2))
		s.expectMissing(s.rebuild(), "begins:3-6", "ends:4-4", "only:5-5")
		s.drain()
		for _, name := range []string{"begins", "ends", "only"} {
			s.expectLost(name)
		}
		s.checkStream("around")
	})
}

func TestLossAcceptedDuringAnOutageIsRecordedLater(t *testing.T) {
	onSite(t, func(s *site) {
		key := s.threeObjects()[1]
		readOnly := newStore(faultstore.Wrap(s.store.Driver(), func(c faultstore.Call) (f faultstore.Fault) {
			if c.Op == objstore.OpPut {
				f = faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrDenied}
			}
			return f
		}))
		if _, err := journal.New(s.Direct, objstore.Classes{"standard": {readOnly}}).Catalog().AcceptLoss(s.ctx, key, "big"); !errors.Is(err, objstore.ErrDenied) {
			s.Fatal(err)
		}
		s.compact()
		s.rebuild()
		s.expectLost("big")
	})
}

func TestCorruptLastSlotIsKept(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.slot("a", "b")
		s.stop()
		key := segment.SlotKey(firstChain, 2)
		s.put(key, s.get(key)[:100])
		s.expectMissing(s.rebuild(), ":2-0", "a:2-2")
		s.expectMissing(s.rebuild(), "a:2-2")
		s.drain()
		s.expectLost("a")
		if rows := s.quarantined(); rows != 2 {
			s.Errorf("%d rows to salvage, want 2", rows)
		}
		must(check.ProveVoid(s.ctx, s.Catalog, s.Classes, key))
	})
}

// Every object here is redundant: the slots are compacted and not yet deleted.
func TestAnyOneRedundantObjectMayBeLost(t *testing.T) {
	for i, more := 0, true; more; i++ {
		onSite(t, func(s *site) {
			s.slot("a", "a")
			s.drain()
			only := s.keys(segment.PackPrefix)[0]
			s.slot("a", "big")
			s.slot("big", "a")
			s.trim("a", 1)
			s.audit(15 * time.Second)
			keys := slices.DeleteFunc(s.keys(""), func(key string) bool { return key == only })
			key := keys[i/2]
			s.Log(key, i%2)
			if more = i+1 < 2*len(keys); i%2 == 0 {
				s.delete(key)
			} else {
				s.put(key, []byte("junk"))
			}
			s.recovers()
		})
	}
}

func TestSlotDueForDeletionIsTheOnlyCopy(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.compact()
		time.Sleep(catalog.DefaultReadGrace)
		if s.compact(); must(s.Catalog.Chain(s.ctx, firstChain)).Condemned != 2 {
			s.Fatal("the slot is not marked for deletion")
		}
		s.delete(s.keys(segment.PackPrefix)...)
		s.recovers()
		s.converges()
	})
}

func TestOnlyDataObjectsRemain(t *testing.T) {
	onSite(t, func(s *site) {
		s.threeObjects()
		s.slot("a")
		s.stop()
		s.dropJournal()
		s.delete(segment.HeadKey(firstChain), segment.TopologyKey(1))
		s.recovers()
		s.converges()
	})
}

func TestSlotOnlyInTheSecondBucket(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.slot("a")
		s.stop()
		s.delete(segment.SlotKey(firstChain, 2))
		s.recovers()
		s.converges()
	}, newBucket())
}

func TestExpressBucketLost(t *testing.T) {
	onSite(t, func(s *site) {
		s.Classes["express"] = objstore.Set{newBucket()}
		must(check.Ensure(s.ctx, s.Catalog, s.Classes))
		s.ok((&node.Reshard{Node: &s.Node}).Run(s.ctx, node.Change{Epoch: func(t catalog.Topology) (catalog.Topology, error) {
			t.Class = segment.ClassExpress
			return t, nil
		}}))
		s.threeObjects()
		s.trim("big", 3)
		delete(s.Classes, "express")
		if _, err := rebuild.Run(s.ctx, options(s.Classes, nil)); err == nil || !strings.Contains(err.Error(), "express") {
			s.Fatalf("without the class: %v", err)
		}
		s.Classes["express"] = objstore.Set{newBucket()}
		s.recovers()
		s.slot("a")
		s.converges()
	})
}

// putSlot writes a slot with one row, or a fence if text is empty, after prev.
func (s *site) putSlot(id segment.ID, term segment.Term, prev *segment.Slot, text string) *segment.Slot {
	body, footer := encodeSlot(&segment.Start{Chain: firstChain, ID: id, Base: prev.Next, Term: term, Prev: prev.UUID}, "a", text)
	s.put(segment.SlotKey(firstChain, id), body)
	return footer.Slot
}

func TestVoidSlots(t *testing.T) {
	onSite(t, func(s *site) {
		first := s.putSlot(1, 1, &segment.Slot{Next: 1}, "one")
		s.putSlot(2, 2, first, "") // a takeover that never finished
		second := s.putSlot(3, 1, first, "two")
		s.putSlot(4, 3, second, "abandoned")
		s.putSlot(5, 4, second, "three")
		s.putSlot(6, 2, second, "") // a late fence
		for i, text := range []string{"one", "two", "three"} {
			s.want["a"] = append(s.want["a"], row{segment.Pos{Epoch: 1, Seq: segment.Seq(i + 1)}, text})
		}
		s.expectMissing(s.rebuild(), "a:3-3")
		s.drain()
		if s.checkStream("a"); !bytes.Contains(s.get(segment.SlotKey(firstChain, 4)), []byte("abandoned")) {
			s.Error("the abandoned rows are gone")
		}
	})
}

func TestLateUploadAtADeletedPosition(t *testing.T) {
	onSite(t, func(s *site) {
		s.threeObjects()
		s.putSlot(1, 1, &segment.Slot{Next: 1}, "zombie")
		s.putSlot(3, 1, &segment.Slot{Next: 9, UUID: uuid.New()}, "zombie")
		s.recovers()
	})
}

func TestOverlappingObjects(t *testing.T) {
	onSite(t, func(s *site) {
		var rows []segment.Row
		for seq := segment.Seq(1); seq <= 9; seq++ {
			rows = append(rows, segment.Row{Seq: seq, Payload: fmt.Append(nil, seq)})
			s.want["a"] = append(s.want["a"], row{segment.Pos{Epoch: 1, Seq: seq}, fmt.Sprint(seq)})
		}
		for revision, part := range [][]segment.Row{rows[:5], rows[3:], rows[:2], rows[5:7]} {
			s.put(segment.StreamKey("a", 1, part[0].Seq, uint32(revision+1)), encodeObject("a", part))
		}
		s.recovers()
		s.converges()
		rows[0].Payload = []byte("other")
		s.put(segment.StreamKey("a", 1, 1, 0), encodeObject("a", rows[:5]))
		s.expectMissing(s.rebuild(), "a:1-5")
		if s.drain(); len(s.keys(segment.ObjPrefix)) != 3 {
			s.Errorf("objects %v, want the two in use and the conflicting one", s.keys(segment.ObjPrefix))
		}
	})
}

func TestMissingRangeNamesTheNewestObject(t *testing.T) {
	onSite(t, func(s *site) {
		for range 2 {
			s.slot("big", "big")
			s.stop()
			a := must(s.NewAuditor(node.AuditorConfig{Settle: settle.Config{SettleAge: -1, StreamObjectMin: 2000}}))
			must(a.Once(s.ctx, auditor.OnceOptions{Linger: 90 * time.Minute}))
		}
		keys := s.keys(segment.ObjPrefix)
		if len(keys) != 1 {
			s.Fatalf("objects %v, want a merged one", keys)
		}
		s.delete(keys...)
		r := s.rebuild()
		if !r.Incomplete() || slices.ContainsFunc(r.Missing, func(m rebuild.Missing) bool { return m.Key != keys[0] }) {
			s.Errorf("missing %+v, want all in %s", r.Missing, keys[0])
		}
	})
}

package rebuild_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// drainDespiteDamage also sweeps, and then replaces the journal's entries with checkpoints.
func (s *site) drainDespiteDamage() {
	s.stop()
	for range 5 {
		a := must(s.NewAuditor(node.AuditorConfig{Duties: auditor.Config{Concurrency: 1, Sweep: true}, Settle: settle.Config{SettleAge: -1}}))
		_, err := a.Once(s.ctx, auditor.OnceOptions{Linger: 30 * time.Minute})
		s.Log(err)
		time.Sleep(time.Hour)
	}
	for range 2 {
		s.ok(journal.New(s.Direct, s.Classes).Checkpoint(s.ctx))
	}
}

func (s *site) hasSlot(key string) bool { return slices.Contains(s.keys(segment.SegPrefix), key) }

func TestRebuildFindsAKeptSlot(t *testing.T) {
	effort.Long(t)
	for name, damage := range map[string]func(s *site, key string){
		"missing":   func(s *site, key string) { s.delete(key) },
		"truncated": func(s *site, key string) { s.put(key, s.get(key)[:10]) },
		"corrupt": func(s *site, key string) {
			body := s.get(key)
			body[must(s.Catalog.Liveness(s.ctx, key))[0].Offset] ^= 1
			s.put(key, body)
		},
	} {
		for _, rebuildsBeforeRestore := range []int{0, 2} {
			t.Run(fmt.Sprint(name, rebuildsBeforeRestore), func(t *testing.T) {
				onSite(t, func(s *site) {
					s.slot("a", "b")
					s.slot("a")
					key := slices.Max(s.keys(segment.SegPrefix))
					s.slot("a", "b")
					s.slot("a", "b")
					s.reshard(2)
					original := s.get(key)
					damage(s, key)
					stored := s.hasSlot(key)
					s.drainDespiteDamage()
					if left := s.keys(segment.SegPrefix); len(left) > 1 || s.hasSlot(key) != stored {
						s.Fatalf("the bucket has the slots %v", left)
					}
					for range rebuildsBeforeRestore {
						s.expectMissing(s.rebuild(), "a:3-3")
						s.checkStream("b")
						s.drainDespiteDamage()
						if s.hasSlot(key) != stored {
							s.Fatal("the damaged slot was deleted after a rebuild")
						}
					}
					s.put(key, original)
					s.recovers()
					s.converges()
					if s.hasSlot(key) {
						s.Error("the restored slot is still kept")
					}
				})
			})
		}
	}
}

func TestVoidSlotIsKeptAloneUntilItsLossIsAccepted(t *testing.T) {
	for rebuilds := range 3 {
		onSite(t, func(s *site) {
			s.slot("a")
			s.stop()
			row := must(s.Catalog.Chains(s.ctx))[0]
			void := segment.SlotKey(row.Chain, row.AbsorbedEnd)
			s.put(void, bytes.Repeat([]byte("junk"), 100))
			time.Sleep(time.Hour)
			s.compact()
			s.slot("a")
			s.drainDespiteDamage()
			if left := s.keys(segment.SegPrefix); !slices.Equal(left, []string{void}) {
				s.Fatalf("the bucket has the slots %v", left)
			}
			for range rebuilds {
				s.recovers()
				s.drainDespiteDamage()
			}
			if !s.hasSlot(void) {
				s.Fatal("the void slot was deleted after a rebuild")
			}
			must(check.ProveVoid(s.ctx, s.Catalog, s.Classes, void))
			must(s.Catalog.AcceptLoss(s.ctx, void, ""))
			s.converges()
			if s.hasSlot(void) {
				s.Error("the void slot is still kept")
			}
		})
	}
}

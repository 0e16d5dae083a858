package auditor_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/orphan"
	"github.com/strandline/strandline/reap"
	"github.com/strandline/strandline/segment"
)

type wrapper struct{ catalog.Catalog }

func TestRetentionRulesSurviveAWrapper(t *testing.T) {
	t.Parallel()
	x := newTier(t)
	x.Policy(tenRows)
	slots(x, 4)
	x.Release()
	x.Must(witness.New(x.DB, x.Classes).Advance(x.Ctx()))
	setRules := func(rules string) {
		_, err := x.DB.UpdateState(x.Ctx(), catalog.StateChange{Key: catalog.PrefixRulesKey, Value: []byte(rules), Expect: catalog.AnyVersion})
		x.Must(err)
	}
	setRules(fmt.Sprintf(`{"s":%d}`, 1000*time.Hour))
	once(x, x.AuditorOn("a", auditor.Config{}, x.Store, wrapper{x.DB}))
	if w := watermark(x); w != 0 {
		t.Fatalf("protected rows expired up to %d", w)
	}
	setRules(`{}`)
	once(x, x.AuditorOn("a", auditor.Config{}, x.Store, wrapper{x.DB}))
	if w := watermark(x); w != 30 {
		t.Errorf("without a rule, the watermark is %d", w)
	}
}

func TestDeletesThroughAWrapperAdvanceTheWitness(t *testing.T) {
	t.Parallel()
	x := newTier(t)
	slots(x, 1)
	x.SettleAll()
	db := x.DB.(*memory.Catalog)
	backup := db.Snapshot()
	for range 4 {
		x.Clock.Advance(audittest.ReadGrace)
		once(x, x.AuditorOn("a", auditor.Config{}, x.Store, wrapper{db}))
	}
	newest := db.Snapshot()
	db.Restore(backup)
	if err := witness.New(db, x.Classes).Check(x.Ctx()); len(x.Slots()) > 0 || !witness.IsStale(err) {
		t.Errorf("slots %v; the backup's check returned %v", x.Slots(), err)
	}
	db.Restore(newest)
}

func TestDeletersCheckThroughAWrapper(t *testing.T) {
	t.Parallel()
	x := newTier(t)
	x.Damaged = true
	slot := segment.SlotKey(x.Chain, x.Slot(audittest.Write{Stream: "s", Rows: 5, Size: 40}))
	body := x.Mem.Dump()[slot]
	x.Fence(true)
	x.RunDry()
	stray := segment.StreamKey("s", 1, 1, 7)
	for key, body := range map[string][]byte{slot: body, stray: x.Mem.Dump()[x.Settled()[0]]} {
		_, err := x.Store.PutOnce(x.Ctx(), key, body, nil)
		x.Must(err)
	}
	x.Clock.Advance(2 * audittest.OrphanGrace)
	del := orphan.NewDeleter(x.Classes)
	swept, err := orphan.NewSweeper(wrapper{x.DB}, x.Classes, true).RunOnce(x.Ctx())
	x.Must(err)
	strays, err := reap.NewTrimmer(wrapper{x.DB}, x.Classes, del, 1).Strays(x.Ctx(), x.Chain)
	x.Must(err)
	if swept.Armed != 1 || strays.Deleted != 1 || slices.Contains(x.Slots(), slot) {
		t.Errorf("%+v, %+v", swept, strays)
	}
}

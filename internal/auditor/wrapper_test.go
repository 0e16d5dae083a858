package auditor_test

import (
	"context"
	"errors"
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

// opaque hides the catalog that it wraps, as a proxy in another process would.
type opaque struct{ catalog.Catalog }

func (o opaque) Now(context.Context) (time.Time, error) { return o.Catalog.Now(context.Background()) }

func TestRetentionRulesSurviveAWrapper(t *testing.T) {
	t.Parallel()
	x := newTier(t)
	x.Policy(tenRows)
	slots(x, 4)
	x.Release()
	x.Must(witness.New(x.DB, x.Classes).Advance(x.Ctx()))
	setRules := func(rules string) {
		_, err := catalog.StateOf(x.DB).UpdateState(x.Ctx(), catalog.StateChange{Key: catalog.PrefixRulesKey, Value: []byte(rules), Expect: catalog.AnyVersion})
		x.Must(err)
	}
	setRules(fmt.Sprintf(`{"s":%d}`, 1000*time.Hour))
	once(x, x.AuditorOn("a", auditor.Config{}, x.Store, wrapper{x.DB}))
	_, err := x.AuditorOn("a", auditor.Config{}, x.Store, opaque{x.DB}).Once(x.Ctx(), auditor.OnceOptions{})
	if w := watermark(x); w != 0 || !errors.Is(err, catalog.ErrNoState) {
		t.Fatalf("protected rows expired up to %d (%v)", w, err)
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

func TestDeletersKeepWhatTheyCannotCheck(t *testing.T) {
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
	for want, cat := range []catalog.Catalog{opaque{x.DB}, x.DB} {
		del := orphan.NewDeleter(x.Classes)
		swept, err := orphan.NewSweeper(struct{ orphan.SweepCatalog }{cat}, x.Classes, true).RunOnce(x.Ctx())
		x.Must(err)
		strays, err := reap.NewTrimmer(struct{ reap.TrimCatalog }{cat}, x.Classes, del, 1).Strays(x.Ctx(), x.Chain)
		x.Must(err)
		if swept.Armed != want || strays.Deleted != want || slices.Contains(x.Slots(), slot) != (want == 0) {
			t.Errorf("%T: %+v, %+v", cat, swept, strays)
		}
	}
}

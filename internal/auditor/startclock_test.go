package auditor_test

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/segment"
)

func TestClockJumpWhileNoAuditorRuns(t *testing.T) {
	x := newTier(t)
	x.Slot(audittest.Write{Stream: "s", Rows: 20, Size: 400})
	x.RunDry()
	drop(x, "s")
	checkSurvivesClockJumps(t, x, x.Settled()[0])
}

func TestClockJumpAfterSlotsWereMarkedForDeletion(t *testing.T) {
	x := newTier(t)
	x.Slot(audittest.Write{Stream: "s", Rows: 20, Size: 400})
	x.Slot(audittest.Write{Stream: "s", Rows: 20, Size: 400})
	x.Clock.Advance(time.Hour)
	once(x, x.Auditor("a", auditor.Config{}))
	checkSurvivesClockJumps(t, x, segment.SlotKey(x.Chain, 1))
}

// checkSurvivesClockJumps runs new auditors while only the catalog's clock advances.
func checkSurvivesClockJumps(t *testing.T, x *audittest.Tier, key string) {
	t.Helper()
	x.Damaged = true // the auditors work on a copy of the bucket
	storeClock := audittest.NewClock()
	storeClock.Advance(x.Clock.Now().Sub(storeClock.Now()))
	bucket := memstore.New(memstore.Options{Clock: storeClock.Now})
	for key, body := range x.Mem.Dump() {
		_, err := x.Open(bucket).PutOnce(t.Context(), key, body, nil)
		x.Must(err)
	}
	var a *auditor.Auditor
	for range 4 {
		x.Clock.Advance(2 * audittest.ReadGrace)
		a = x.AuditorOn("a", auditor.Config{}, x.Open(bucket), x.DB)
		if _, err := a.Once(t.Context(), auditor.OnceOptions{}); err != nil && !strings.Contains(err.Error(), "store's clock") {
			t.Fatal(err)
		}
	}
	if bucket.Dump()[key] == nil {
		t.Fatal("the object was deleted although no real time passed")
	}
	x.Clock.Advance(2 * audittest.ReadGrace)
	if once(x, a); bucket.Dump()[key] != nil {
		t.Error("the object remains after one auditor watched the clock for a grace")
	}
}

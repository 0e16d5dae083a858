package auditor_test

import (
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/segment"
)

func TestOnceSucceedsAfterAFailedOrphanDeleteIsRetried(t *testing.T) {
	x := audittest.New(t, memstore.Options{})
	key := segment.PackKey(segment.Chain{Epoch: 1}, 1, 1, 0)
	x.Must(x.DB.Arm(x.Ctx(), catalog.DutyGC, key, segment.ClassStandard, 0))
	job := x.Take(catalog.DutyGC)[0]
	_, err := x.DB.Announce(x.Ctx(), catalog.Announce{
		Key: key, Class: segment.ClassStandard, Nonce: "job", Deadline: time.Minute,
		Holder: catalog.Holder{Duty: job.Duty, ID: job.ID, Owner: job.LeaseOwner},
	})
	x.Must(err)
	x.Clock.Advance(24 * time.Hour)
	_, _, err = x.DB.CondemnIntent(x.Ctx(), x.Take(catalog.DutyOrphan)[0].MarkerRef)
	x.Must(err)
	x.Clock.Advance(24 * time.Hour) // past any delay of the delete
	x.Must(x.DB.Postpone(x.Ctx(), x.Take(catalog.DutyOrphan)[0].MarkerRef, time.Minute, "connection reset"))

	a := x.Auditor("a", auditor.Config{Duties: []string{string(catalog.DutyOrphan)}})
	if _, err := a.Once(x.Ctx(), auditor.OnceOptions{ReportBackoff: true}); err == nil {
		t.Error("a run succeeded while the delete was in backoff")
	}
	x.Clock.Advance(2 * time.Minute)
	if _, err := a.Once(x.Ctx(), auditor.OnceOptions{ReportBackoff: true}); err != nil {
		t.Errorf("after the retry: %v", err)
	}
	if intent := x.Intents()[0]; intent.State != catalog.IntentBurned {
		t.Fatalf("the retry did not delete the key: %+v", intent)
	}
	if m := x.Markers(catalog.DutyOrphan)[0]; m.LastError != "" {
		t.Errorf("status would still report %q", m.LastError)
	}
}

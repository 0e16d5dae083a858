package httpapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/streams/erasure"
)

func (x *teams) listedDeletes() []broker.ListedDelete {
	x.t.Helper()
	var page broker.DeletesPage
	x.near.site.must(json.Unmarshal([]byte(x.want(200, "root", "GET /v1/deletes", "")), &page))
	return page.Deletes
}

// wantLeavesBy allows a minute for the graces of a site.
func (x *teams) wantLeavesBy(when string, want time.Time) {
	x.t.Helper()
	for _, d := range x.listedDeletes() {
		if late := d.LeavesBy.Sub(want); late < 0 || late > time.Minute {
			x.t.Errorf("%s: a %s (purge: %v) leaves by %v, want %v", when, d.Kind, d.Purge, d.LeavesBy, want)
		}
	}
}

func (x *teams) reportMaxAge(maxAge time.Duration) {
	stopped, cancel := context.WithTimeout(x.t.Context(), 50*time.Millisecond)
	defer cancel()
	r := health.WorkReporter{Catalog: x.near.site.cat, Logger: slog.New(slog.DiscardHandler), GCMaxAge: maxAge, Summary: func() auditor.Summary { return auditor.Summary{} }}
	x.near.site.must(r.Run(stopped))
}

func (x *teams) recordDead(key string, since time.Time, maxAge time.Duration) (deadline time.Time) {
	d := catalog.DeadBytes{Key: key, Bytes: 1, Since: since, Deadline: since.Add(maxAge)}
	x.near.site.must(x.near.site.cat.Arm(x.t.Context(), catalog.DutyDeadBytes, d.ID(), "", maxAge))
	return d.Deadline
}

func (x *teams) changeReceipts(change func(*erasure.Task)) {
	s := x.near.site
	tasks, err := erasure.Tasks(x.t.Context(), s.cat, "")
	s.must(err)
	for i := range tasks {
		change(&tasks[i])
		changes, err := tasks[i].Save()
		s.must(err)
		_, err = s.cat.UpdateState(x.t.Context(), changes...)
		s.must(err)
	}
}

func TestARebuildRestartsTheDatesOfDeletes(t *testing.T) {
	x := newReceiptTeams(t)
	s := x.near.site
	x.want(200, "root", "DELETE "+x.appendRows("a/", 0, 1), "")
	x.want(200, "root", "DELETE "+x.appendRows("b/", 0, 1)+"?purge=true", "")
	before := x.listedDeletes()
	_, err := s.cat.UpdateState(t.Context(), catalog.StateChange{Key: catalog.GenerationKey, Value: []byte("0"), Expect: catalog.AnyVersion})
	s.must(err)
	for i, d := range x.listedDeletes() {
		if !d.LeavesBy.After(before[i].LeavesBy) {
			t.Errorf("a delete (purge: %v) has kept its date %v", d.Purge, d.LeavesBy)
		}
	}
	// An auditor finds the rows an hour later. What it finds after a week is from other deletes.
	due := x.recordDead("own", time.Now().Add(time.Hour), auditor.DefaultGCMaxAge)
	x.recordDead("other", due, auditor.DefaultGCMaxAge)
	if late := x.listedDeletes()[1].LeavesBy.Sub(due); late < 0 || late > time.Minute {
		t.Errorf("the plain delete leaves %v after its rewrite is due", late)
	}
}

func TestAHigherMaxAgeKeepsTheDatesOfDeletes(t *testing.T) {
	x := newTeams(t)
	s := x.near.site
	x.reportMaxAge(time.Hour)
	s.must(s.cat.Audit(t.Context(), "delete", "a", "deleted"))
	due := x.recordDead("own", time.Now(), time.Hour)
	x.reportMaxAge(5 * time.Hour)
	x.wantLeavesBy("seen before the change", due)
	s.must(s.cat.Arm(t.Context(), catalog.DutyTeardown, catalog.StreamID(1), "", 0))
	x.wantLeavesBy("perhaps not seen yet", due.Add(4*time.Hour))
}

func TestAPendingPurgeFollowsTheReadGrace(t *testing.T) {
	x := newReceiptTeams(t)
	s := x.near.site
	r := x.purge("root", "DELETE "+x.appendRows("a/", 0, 1)+"?purge=true", "")
	x.wantLeavesBy("at first", r.Deadline)
	_, err := s.cat.SetReadGrace(t.Context(), time.Hour)
	s.must(err)
	expected := r.RequestedAt.Add(erasure.RemovalTime(time.Hour))
	x.wantLeavesBy("with a longer grace", expected)

	x.changeReceipts(func(task *erasure.Task) { task.Deadline = task.Requested })
	x.wantLeavesBy("after the receipt's deadline", expected)
	if d := x.listedDeletes()[0]; d.State != broker.DeleteOverdue {
		t.Errorf("after the receipt's deadline: %+v", d)
	}
}

func TestDeletesFollowAReadGraceThatTheSettingsHaveForgotten(t *testing.T) {
	x := newReceiptTeams(t)
	s := x.near.site
	r := x.purge("root", "DELETE "+x.appendRows("a/", 0, 1)+"?purge=true", "")
	for _, detail := range []string{"set to 1h0m0s", "set to 1s", "set to 2s"} {
		s.must(s.cat.Audit(t.Context(), "grace", "read-grace", detail))
	}
	_, err := s.cat.SetReadGrace(t.Context(), 2*time.Second)
	s.must(err)
	x.wantLeavesBy("after three changes", r.RequestedAt.Add(erasure.RemovalTime(time.Hour)))
}

func TestAPurgeConfirmsEarlierDeletesOfItsStreams(t *testing.T) {
	x := newReceiptTeams(t)
	s := x.near.site
	x.fill("shared", "a/", "b/")
	_, purged := x.stream("a/", 0)
	_, kept := x.stream("a/", 1)
	x.want(200, "root", "DELETE "+kept, "")
	x.want(200, "root", "DELETE "+purged, "")
	x.want(200, "root", "DELETE /v1/streams?prefix=b/", "")
	x.want(200, "root", "DELETE "+purged+"?purge=true", "")
	x.want(200, "root", "DELETE /v1/streams?prefix=b/&purge=true", "")
	for _, d := range x.listedDeletes() {
		if d.Rows != nil || d.State != broker.DeleteScheduled {
			t.Errorf("want it scheduled, and without a count of rows: %s is %s", describeDelete(&d), d.State)
		}
	}
	rows, err := s.cat.AuditRows(t.Context(), 0, MaxPage)
	s.must(err)
	for i := range rows {
		rows[i] = journal.EraseName(rows[i], func(string) bool { return true })
	}
	_, err = s.cat.ForgetStreams(t.Context(), catalog.ForgetBatch{Events: rows})
	s.must(err)
	x.changeReceipts(func(task *erasure.Task) { task.State, task.Completed = erasure.Complete, time.Now() })
	all := x.listedDeletes()
	for i, d := range all {
		isKept := i == len(all)-1
		if removed := d.State == broker.DeleteRemoved && !d.RemovedAt.IsZero(); removed == isKept {
			t.Errorf("delete %d of %d is %s", i, len(all), d.State)
		}
	}
}

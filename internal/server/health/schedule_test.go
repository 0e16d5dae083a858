package health

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/streams/erasure"
)

const (
	day = 24 * time.Hour
	// defaultRemoval is three default read graces and a quarter.
	defaultRemoval = 32*time.Minute + 30*time.Second
)

func TestScheduleFollowsTheAuditorsMaxAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cat, start := memory.New(memory.Options{Clock: time.Now}), time.Now()
		if _, err := cat.Init(t.Context(), uuid.New()); err != nil {
			t.Fatal(err)
		}
		check := func(maxAge time.Duration, dueByDeleted map[time.Duration]time.Duration) {
			t.Helper()
			stopped, cancel := context.WithTimeout(t.Context(), time.Nanosecond)
			defer cancel()
			r := WorkReporter{Catalog: cat, Logger: slog.New(slog.DiscardHandler), GCMaxAge: maxAge, Summary: func() auditor.Summary { return auditor.Summary{} }}
			if err := r.Run(stopped); err != nil {
				t.Fatal(err)
			}
			s, err := ReadSchedule(t.Context(), cat)
			if err != nil {
				t.Fatal(err)
			}
			for deleted, due := range dueByDeleted {
				if got := s.LeavesBy(s.dueByMaxAge(start.Add(deleted))).Sub(start).Round(time.Second); got != due+defaultRemoval {
					t.Errorf("with %v, a delete at %v leaves by %v, want %v and the graces", maxAge, deleted, got, due)
				}
			}
		}
		check(auditor.DefaultGCMaxAge, map[time.Duration]time.Duration{0: 7 * day})
		check(day, map[time.Duration]time.Duration{time.Hour: 25 * time.Hour, -time.Hour: 23 * time.Hour, -3 * day: 0, -10 * day: -3 * day})
		check(30*day, map[time.Duration]time.Duration{time.Hour: 30*day + time.Hour})
	})
}

func TestOnlyRowsPastTheGracesAreOverdue(t *testing.T) {
	t.Parallel()
	s := Schedule{Now: time.Unix(1e9, 0)}
	for ago, overdue := range map[time.Duration]bool{19 * time.Minute: false, defaultRemoval: false, defaultRemoval + time.Second: true} {
		purged := s.Now.Add(-ago)
		r := s.removalOf([]catalog.DeadObject{{DeadBytes: catalog.DeadBytes{Deadline: purged}}})
		if r.OverdueSince.IsZero() == overdue || r.Waiting != 0 || !r.LeavesBy.Equal(purged.Add(defaultRemoval)) {
			t.Errorf("%v after a purge: %+v", ago, r)
		}
		for _, b := range []Backlog{{schedule: s, rewriteDue: purged}, {schedule: s, markerDue: purged}} {
			if b.Delays(purged, purged) != overdue {
				t.Errorf("%v after a purge, %+v delays it: %v", ago, b, !overdue)
			}
			if earlier := purged.Add(-day); b.Delays(earlier, earlier) {
				t.Errorf("%+v delays a purge of the day before", b)
			}
		}
	}
}

func TestALowerGraceKeepsEarlierDeadlines(t *testing.T) {
	t.Parallel()
	purged := time.Unix(1e9, 0)
	changed := purged.Add(2 * time.Minute)
	for name, grace := range map[string]catalog.Margin{
		"first": catalog.SeedMargin(2*time.Second, changed),
		"later": {Seeded: true, Value: 2 * time.Second, Old: catalog.DefaultReadGrace, Effective: changed.Add(catalog.DefaultReadGrace)},
	} {
		s := Schedule{Now: changed.Add(time.Second), readGrace: grace}
		r := s.removalOf([]catalog.DeadObject{{DeadBytes: catalog.DeadBytes{Deadline: purged}}})
		if !r.OverdueSince.IsZero() || !r.LeavesBy.Equal(purged.Add(defaultRemoval)) {
			t.Errorf("after the %s change: %+v, want the deadline of the receipt", name, r)
		}
	}
}

func TestUsageFollowsAReadGraceThatTheSettingsHaveForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cat, purged := t.Context(), memory.New(memory.Options{Clock: time.Now}), time.Now()
		dead := catalog.DeadBytes{Key: numberedPack(2), Bytes: 7, Since: purged, Deadline: purged}
		_, err := cat.Init(ctx, uuid.New())
		if err = errors.Join(err, cat.Arm(ctx, catalog.DutyDeadBytes, dead.ID(), "", 0)); err != nil {
			t.Fatal(err)
		}
		for _, grace := range []time.Duration{time.Hour, time.Second, 2 * time.Second} {
			_, err := cat.SetReadGrace(ctx, grace)
			if err = errors.Join(err, cat.Audit(ctx, "grace", "read-grace", "set to "+grace.String())); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Hour + time.Second)
		}
		b, err := ReadBucketUsage(ctx, numberedSizes{cat, 2}, Stored{})
		if err != nil {
			t.Fatal(err)
		}
		if want := (Removal{LeavesBy: purged.Add(erasure.RemovalTime(time.Hour)).UTC()}); b.Deleted.Removal != want {
			t.Errorf("got %+v, want %+v", b.Deleted.Removal, want)
		}
	})
}

func TestEveryPauseIsExplained(t *testing.T) {
	t.Parallel()
	for _, hold := range auditor.Holds() {
		if reason := pauseReason(&auditor.Summary{Holds: []string{hold}}); !strings.Contains(reason, " ") {
			t.Errorf("the hold %s is shown as %q", hold, reason)
		}
	}
}

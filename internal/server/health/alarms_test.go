package health

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
)

// audited is an audit table of n rows, the first being from.
type audited struct {
	catalog.Inspector
	from, n int64
}

func (a audited) AuditRows(_ context.Context, after int64, limit int) (out []catalog.AuditRow, err error) {
	for seq := max(a.from, after+1); seq < a.from+a.n && len(out) < limit; seq++ {
		kind := "takeover"
		if seq%3 == 0 {
			kind = "lost"
		}
		out = append(out, catalog.AuditRow{Seq: seq, Kind: kind, Subject: fmt.Sprint(seq)})
	}
	return out, nil
}

// TestRecentAlarms finds the end of the table, wherever it begins and ends.
func TestRecentAlarms(t *testing.T) {
	for _, c := range []struct {
		from, n int64
		first   string // of those shown; "" for none
		shown   int
	}{{1, 0, "", 0}, {1, 1, "", 0}, {1, 3, "3", 1}, {1, 64, "36", 10}, {1, 100_000, "99972", 10}, {5000, 1, "", 0}, {5001, 1, "5001", 1}, {123_456, 100_000, "223428", 10}} {
		got, err := new(AlarmLog).recent(t.Context(), audited{from: c.from, n: c.n}, time.Now())
		if err != nil || len(got) != c.shown || c.shown > 0 && got[0].Subject != c.first {
			t.Errorf("rows %d to %d: %d alarms, %v, %v", c.from, c.from+c.n-1, len(got), got, err)
		}
	}
}

// busyEvents is one alarm and then only deletes, all at the zero time.
type busyEvents struct {
	audited
	rowsRead *int
}

func (b busyEvents) AuditRows(ctx context.Context, after int64, limit int) ([]catalog.AuditRow, error) {
	rows, err := b.audited.AuditRows(ctx, after, limit)
	for i := range rows {
		if rows[i].Seq != 3 {
			rows[i].Kind = "delete"
		}
	}
	*b.rowsRead += len(rows)
	return rows, err
}

func TestRoutineEventsDisplaceNoAlarm(t *testing.T) {
	t.Parallel()
	var log AlarmLog
	for _, c := range []struct{ events, mostRead int }{{5500, 7000}, {5600, 2100}} {
		read := 0
		got, err := log.recent(t.Context(), busyEvents{audited{from: 1, n: int64(c.events)}, &read}, time.Time{}.Add(time.Hour))
		if err != nil || len(got) != 1 || read > c.mostRead {
			t.Errorf("%d events: %v, %v, after reading %d rows", c.events, got, err, read)
		}
	}
}

func TestRepairClearsOnlyEarlierAlarmsOfItsObject(t *testing.T) {
	t.Parallel()
	got := addAlarms(nil, []catalog.AuditRow{
		{Kind: "corruption", Subject: "pack/1", Detail: "corrupt seg/1 at offset 2"},
		{Kind: "corruption", Subject: "seg/12", Detail: "corrupt seg/12 at offset 2"},
		{Kind: "lost", Subject: "seg/1"},
		{Kind: "repaired", Subject: "seg/1"},
		{Kind: "corruption", Subject: "seg/1", Detail: "again"},
	})
	if len(got) != 2 || got[0].Subject != "seg/12" || got[1].Detail != "again" {
		t.Error(got)
	}
}

func TestUnsafeBucketIsAProblemUntilItsAlarmIsCleared(t *testing.T) {
	events := []catalog.AuditRow{
		{Kind: "lifecycle", Subject: "a"},
		{Kind: "lifecycle", Subject: "b"},
		{Kind: "store-defect", Subject: "a"},
		{Kind: "lifecycle-cleared", Subject: "b"},
		{Kind: "lifecycle-cleared", Subject: "a"},
		{Kind: "store-defect-cleared", Subject: "a"},
	}
	for n, want := range []int{0, 1, 1, 2, 2, 1, 0} {
		st := Status{Alarms: addAlarms(nil, events[:n])}
		if got := st.alarmProblems(); len(got) != want {
			t.Errorf("after %d events: %v", n, got)
		}
	}
}

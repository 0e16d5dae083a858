package health

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/recovery/stranded"
)

// Alarm is something that the system found and an operator should hear of.
type Alarm struct {
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"`
	Subject string    `json:"subject"`
	Detail  string    `json:"detail"`
}

// alarming are the kinds of audit rows that are no news of usual work.
func alarming() []string {
	return []string{"clock", "bucket", "rolled-back", "lost", "damage", "corruption", "versioning", lostrows.LifecycleEvent, lostrows.DefectEvent, stranded.KeptAlarm}
}

const (
	alarmsShown = 10
	// alarmsWithin is how far back in the audit table status looks: alarms that are older
	// than so many rows and than alarmWindow have been seen, or are told of again.
	alarmsWithin = 1000
)

// AlarmLog remembers the alarms before the newest alarmsWithin events, so that a process reads
// those events only once. The zero value is ready for concurrent use.
type AlarmLog struct {
	mu      sync.Mutex
	through int64
	alarms  []Alarm
}

// upTo returns the latest alarms up to an event.
func (l *AlarmLog) upTo(ctx context.Context, cat catalog.Inspector, last int64) ([]Alarm, error) {
	l.mu.Lock()
	through, alarms := l.through, slices.Clone(l.alarms)
	l.mu.Unlock()
	if last < through { // the catalog was rebuilt
		through, alarms = 0, nil
	}
	for through < last {
		rows, err := cat.AuditRows(ctx, through, alarmsWithin)
		if err != nil {
			return nil, err
		}
		if rows = slices.DeleteFunc(rows, func(r catalog.AuditRow) bool { return r.Seq > last }); len(rows) == 0 {
			break
		}
		through, alarms = rows[len(rows)-1].Seq, addAlarms(alarms, rows)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.through, l.alarms = through, slices.Clone(alarms)
	return alarms, nil
}

// recent returns the latest alarms, oldest first.
func (l *AlarmLog) recent(ctx context.Context, cat catalog.Inspector, now time.Time) ([]Alarm, error) {
	last, err := streambatch.LastEvent(ctx, cat)
	if err != nil {
		return nil, err
	}
	rows, err := cat.AuditRows(ctx, max(0, last-alarmsWithin), alarmsWithin)
	if err != nil {
		return nil, err
	}
	var earlier []Alarm
	// Routine events, such as deletes, must not displace an alarm that still affects the verdict.
	if last > alarmsWithin && len(rows) > 0 && now.Sub(rows[0].Time) < alarmWindow {
		earlier, err = l.upTo(ctx, cat, last-alarmsWithin)
	}
	all := addAlarms(append([]Alarm{}, earlier...), rows)
	return all[max(0, len(all)-alarmsShown):], err
}

// addAlarms keeps more alarms than are shown, because a repair can clear the latest ones.
func addAlarms(out []Alarm, rows []catalog.AuditRow) []Alarm {
	for _, r := range rows {
		if r.Kind == lostrows.RepairedEvent {
			out = slices.DeleteFunc(out, func(al Alarm) bool { return al.reportsDamageOf(r.Subject) })
		}
		if kind, cleared := strings.CutSuffix(r.Kind, lostrows.ClearedSuffix); cleared {
			out = slices.DeleteFunc(out, func(al Alarm) bool { return al.Kind == kind && al.Subject == r.Subject })
		}
		if slices.Contains(alarming(), r.Kind) {
			out = append(out, Alarm{r.Time.UTC(), r.Kind, r.Subject, r.Detail})
		}
	}
	return out[max(0, len(out)-alarmsWithin):]
}

// reportsDamageOf also searches the detail, because the subject of a compaction's alarm can be its output.
func (al Alarm) reportsDamageOf(key string) bool {
	named := al.Subject == key || strings.Contains(al.Detail, key+" ") || strings.Contains(al.Detail, key+":")
	return named && (al.Kind == "corruption" || al.Kind == "lost")
}

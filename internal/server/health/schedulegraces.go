package health

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
)

// pastGrace is a read grace that auditors observed until a time.
type pastGrace struct {
	value time.Duration
	until time.Time
}

// graceChange is an event that set the read grace.
type graceChange struct {
	value time.Duration
	at    time.Time
}

// WithPastGraces returns a schedule that allows for every read grace since a time. The settings
// have only the last two values, so it reads the others from the events.
func (s Schedule) WithPastGraces(ctx context.Context, cat catalog.Inspector, since time.Time) (Schedule, error) {
	since = s.Start(since)
	changedSince := s.readGrace.Old != s.readGrace.Value && since.Before(s.readGrace.Effective)
	if !changedSince {
		return s, nil
	}
	var changes []graceChange // newest first
	err := EachEvent(ctx, cat, 0, catalog.MaxPage, func(e catalog.AuditRow) (more bool) {
		value, isChange := readGraceOf(e)
		if isChange {
			changes = append(changes, graceChange{value, e.Time})
		}
		lacksFirstValue := len(changes) > 1 && !isChange
		return !e.Time.Before(since) || lacksFirstValue
	})
	if err != nil {
		return Schedule{}, fmt.Errorf("search the events for changes of the read grace: %w", err)
	}
	if len(changes) < 2 {
		return s, nil
	}
	s.pastGraces = []pastGrace{{catalog.DefaultReadGrace, changes[len(changes)-1].at}}
	for i, replaced := range changes[1:] {
		// A value also applies for its own length after it was replaced.
		s.pastGraces = append(s.pastGraces, pastGrace{replaced.value, changes[i].at.Add(replaced.value)})
	}
	return s, nil
}

// readScheduleOf returns a schedule that allows for every read grace since the first of the deadlines.
func readScheduleOf(ctx context.Context, cat catalog.Catalog, dead []catalog.DeadObject) (Schedule, error) {
	s, err := ReadSchedule(ctx, cat)
	if err != nil {
		return Schedule{}, err
	}
	return s.WithPastGraces(ctx, cat, earlierDeadline(catalog.SumDead(dead, s.Now).NextDeadline, s.Now))
}

func readGraceOf(e catalog.AuditRow) (_ time.Duration, ok bool) {
	if e.Kind != "grace" || e.Subject != "read-grace" {
		return 0, false
	}
	text, _, _ := strings.Cut(strings.TrimPrefix(e.Detail, "set to "), " ")
	value, err := time.ParseDuration(text)
	return value, err == nil
}

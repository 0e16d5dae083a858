package journal

import (
	"cmp"
	"slices"

	"github.com/strandline/strandline/catalog"
)

// EventSet collects the events of several entries, once each. The zero value is empty.
type EventSet struct {
	events []Event
	// alike has the indexes of the events that differ at most in their stream's name, which a later copy may lack.
	alike map[Event][]int
}

// AddEntry adds all events of one entry. Those are distinct even if they look the same.
func (s *EventSet) AddEntry(events []Event) {
	if s.alike == nil {
		s.alike = map[Event][]int{}
	}
	taken := map[int]bool{}
	for _, e := range events {
		key, name := e, erasableName(e)
		if name != "" {
			key = eventOf(replaceStream(e.row(), forgottenName))
			key.Subject = forgottenName
		}
		i, known := s.copyOf(name, s.alike[key], taken)
		switch {
		case !known:
			i = len(s.events)
			s.events, s.alike[key] = append(s.events, e), append(s.alike[key], i)
		case IsPlaceholder(name):
			s.events[i] = e
		}
		taken[i] = true
	}
}

func (s *EventSet) copyOf(name string, candidates []int, taken map[int]bool) (index int, found bool) {
	for _, i := range candidates {
		if taken[i] {
			continue
		}
		if other := erasableName(s.events[i]); other == name || IsPlaceholder(other) || IsPlaceholder(name) {
			return i, true
		}
	}
	return 0, false
}

// Rows returns the events, oldest first.
func (s *EventSet) Rows() []catalog.AuditRow {
	rows := make([]catalog.AuditRow, 0, len(s.events))
	for _, e := range slices.SortedStableFunc(slices.Values(s.events), func(a, b Event) int { return cmp.Compare(a.Time, b.Time) }) {
		rows = append(rows, e.row())
	}
	return rows
}

// erasableName returns the name that another copy of the event may have lost, or "". A rule's
// prefix and a topic need no stream, so only a purge erases them.
func erasableName(e Event) string {
	if e.Kind == "retention-rule" || slices.Contains(eventsOnTopics, e.Kind) {
		return e.Subject
	}
	return streamOf(e.row())
}

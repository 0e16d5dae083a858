package memory

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func (t *tx) Marker(d catalog.Duty, id string) (*catalog.Marker, time.Time, error) {
	stored, ok := t.marker.get(markerKey{d, id})
	if !ok {
		return nil, time.Time{}, nil
	}
	return new(stored.Marker), stored.confirmed, nil
}

// version is a fresh one: never used before, by any marker.
func (t *tx) version() int64 {
	t.lastVersion++
	return t.lastVersion
}

// at finds the marker of a reference if it stands at its version.
func (t *tx) at(m catalog.MarkerRef) (*markerRow, bool) {
	have, ok := t.marker.get(markerKey{m.Duty, m.ID})
	if !ok {
		return nil, false
	}
	return have, have.Version == m.Version || t.skip[Version]
}

func (t *tx) ArmAll(d catalog.Duty, markers []catalog.Armed, in time.Duration) error {
	if len(markers) == 0 {
		return nil
	}
	v := t.version()
	for _, m := range markers {
		t.armAt(d, m, in, v)
	}
	return nil
}

// armAt: the trim-check's own clock is kept: an early run must not reset it. Any arm
// takes a confirmation back.
func (t *tx) armAt(d catalog.Duty, a catalog.Armed, in time.Duration, version int64) {
	m := markerRow{Marker: catalog.Marker{MarkerRef: catalog.MarkerRef{Duty: d, ID: a.ID, Version: version}, Due: t.now.Add(in), Class: a.Class}}
	if have, stands := t.marker.get(markerKey{d, a.ID}); stands {
		m = *have
		m.Version, m.Confirmed, m.confirmed = version, false, time.Time{}
		if d != catalog.DutyTrimCheck {
			m.Due = t.now.Add(in)
		}
		if catalog.RearmClearsError(d, in) {
			m.LastError = ""
		}
		if a.Class != "" {
			m.Class = a.Class
		}
	}
	t.putMarker(&m)
}

func (t *tx) DueMarkers(d catalog.Duty, by time.Time, limit int) (due []catalog.Marker, _ error) {
	last := nanos(by)
	for at, m := range t.markerDue.from(dueKey{duty: d, due: minTime}) {
		if at.duty != d || at.due > last || len(due) == limit {
			break
		}
		if !t.now.Before(m.LeaseEnd) {
			due = append(due, m.Marker)
		}
	}
	return due, nil
}

// minTime is below every due time.
const minTime = -1 << 63

// updateMarker replaces a marker, if it exists, with a changed copy.
func (t *tx) updateMarker(d catalog.Duty, id string, change func(*markerRow)) {
	if stored, ok := t.marker.get(markerKey{d, id}); ok {
		m := *stored
		change(&m)
		t.putMarker(&m)
	}
}

func (t *tx) LeaseMarkers(markers []catalog.Marker, owner string, end time.Time) error {
	for i := range markers {
		t.updateMarker(markers[i].Duty, markers[i].ID, func(m *markerRow) {
			m.LeaseOwner, m.LeaseEnd, m.leaseVersion = owner, end, m.Version
		})
	}
	return nil
}

func (t *tx) Restart(ref catalog.MarkerRef, in time.Duration, confirmed time.Time) (found bool, _ error) {
	stored, ok := t.at(ref)
	if !ok {
		return false, nil
	}
	m := *stored
	m.Version, m.Due = t.version(), t.now.Add(in)
	m.Confirmed, m.confirmed = !confirmed.IsZero(), confirmed
	m.Attempts, m.LastError = 0, ""
	t.release(&m)
	return true, nil
}

func (t *tx) MakeSettlesDue(ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	v := t.version()
	for _, id := range ids {
		t.updateMarker(catalog.DutySettle, id, func(m *markerRow) {
			m.Version = v
			if t.now.Before(m.Due) {
				m.Due = t.now
			}
		})
	}
	return nil
}

func (t *tx) PutLastError(d catalog.Duty, id, text string) error {
	t.updateMarker(d, id, func(m *markerRow) { m.LastError = text })
	return nil
}

func (t *tx) DeleteMarkers(duties []catalog.Duty, ids []string) error {
	for _, d := range duties {
		for _, id := range ids {
			if m, ok := t.marker.get(markerKey{d, id}); ok {
				t.dropMarker(m)
			}
		}
	}
	return nil
}

func (t *tx) DeleteVoidMarker(c segment.Chain, id segment.ID) (found bool, _ error) {
	s, slotExists := t.slot.get(slotKey{c, id})
	m, markerExists := t.marker.get(markerKey{catalog.DutySettle, catalog.SettleID(c, id)})
	if !slotExists || !s.Void || !markerExists {
		return false, nil
	}
	t.dropMarker(m)
	return true, nil
}

func (t *tx) Resolve(m catalog.MarkerRef) error {
	if stored, ok := t.at(m); ok {
		t.dropMarker(stored)
	} else {
		t.unlease(m, true)
	}
	return nil
}

// unlease ends the lease that was taken at a version which is no more.
// If that run succeeded, the failures before it are cleared.
func (t *tx) unlease(m catalog.MarkerRef, succeeded bool) {
	have, ok := t.marker.get(markerKey{m.Duty, m.ID})
	if ok && have.leaseVersion == m.Version && have.Version != m.Version {
		next := *have
		if succeeded {
			next.Attempts, next.LastError = 0, ""
		}
		t.release(&next)
	}
}

func (t *tx) release(have *markerRow) {
	m := *have
	m.LeaseOwner, m.LeaseEnd = "", time.Time{}
	t.putMarker(&m)
}

func (t *tx) Postpone(ref catalog.MarkerRef, in time.Duration, cause string) error {
	have, ok := t.at(ref)
	if !ok {
		t.unlease(ref, cause == "")
		return nil
	}
	m := *have
	m.Due, m.LeaseOwner, m.LeaseEnd, m.LastError = t.now.Add(in), "", time.Time{}, cause
	m.Attempts++
	if cause == "" {
		m.Attempts = 0
	}
	t.putMarker(&m)
	return nil
}

// NextDue is when TakeDue will next find something: a leased marker counts from its
// lease's end on.
func (c *Catalog) NextDue(ctx context.Context, duties []catalog.Duty) (due time.Time, ok bool, err error) {
	err = c.read(ctx, "NextDue", func(t *tx) error {
		for _, duty := range duties {
			if next, found := t.nextDue(duty); found && (!ok || next.Before(due)) {
				due, ok = next, true
			}
		}
		return nil
	})
	return due, ok, err
}

func (t *tx) nextDue(duty catalog.Duty) (due time.Time, ok bool) {
	for at, m := range t.markerDue.from(dueKey{duty: duty, due: minTime}) {
		if at.duty != duty || ok && !m.Due.Before(due) {
			break
		}
		next := m.Due
		if free := !t.now.Before(m.LeaseEnd); !free && m.LeaseEnd.After(next) {
			next = m.LeaseEnd
		}
		if !ok || next.Before(due) {
			due, ok = next, true
		}
	}
	return due, ok
}

package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// expiredPrefix has an object for each full manifest that a prune kept only as the base of later ones.
const expiredPrefix = "expired/"

// ErrNoSnapshot means that no snapshot fits a Choice.
var ErrNoSnapshot = errors.New("no such snapshot")

// Moment identifies a snapshot. It has everything that was uploaded before Began, and nothing from after Finished.
type Moment struct {
	ID         string       `json:"id"`
	Deployment segment.UUID `json:"deployment"`
	Began      time.Time    `json:"began"`
	Finished   time.Time    `json:"finished"`
	// CompleteAsOf is as in Manifest.
	CompleteAsOf time.Time `json:"complete_as_of,omitzero"`
}

// MayLackMirroredRows reports whether rows that were acknowledged before Began may be absent.
func (m Moment) MayLackMirroredRows() bool {
	return !m.CompleteAsOf.IsZero() && m.CompleteAsOf.Before(m.Began)
}

// Moment returns the time that the snapshot represents.
func (m *Manifest) Moment() Moment {
	return Moment{ID: m.ID, Deployment: m.Deployment, Began: m.Began.UTC(), Finished: m.Finished.UTC(), CompleteAsOf: m.CompleteAsOf.UTC()}
}

// Choice selects a snapshot. The zero value selects the newest.
type Choice struct {
	// At selects the newest that had finished by then, which cannot include a later delete.
	At time.Time
	ID string
	// AtText is At as the user wrote it. It lets a restore recognise its own relative time when it is run again.
	AtText string
}

// Choose loads a snapshot. It never substitutes an older one for one that is damaged, or that a later one names.
func (d *Destination) Choose(ctx context.Context, c Choice) (*Manifest, error) {
	entries, err := d.restorable(ctx)
	if err != nil {
		return nil, err
	}
	m, failure := d.chooseAmong(ctx, entries, c)
	switch {
	case errors.Is(failure, ErrNoSnapshot):
		err = d.refuseOmittedAfter(ctx, entries, c.ID)
	case failure == nil && c.ID == "":
		err = d.refuseOmittedAfter(ctx, entries, m.ID)
	}
	if err != nil {
		return nil, err
	}
	return m, failure
}

func (d *Destination) chooseAmong(ctx context.Context, entries []Entry, c Choice) (*Manifest, error) {
	if len(entries) == 0 {
		return nil, fmt.Errorf("%w: no backup to %s has finished; run strandline backup run", ErrNoSnapshot, d.Store.Name())
	}
	hasTime := !c.At.IsZero() || c.AtText != ""
	tooLate := func(t time.Time) bool { return hasTime && t.After(c.At) }
	for _, e := range slices.Backward(entries) {
		otherID := c.ID != "" && c.ID != e.ID
		if otherID || tooLate(e.Began) {
			continue
		}
		m, err := d.Load(ctx, e)
		if err != nil || !tooLate(m.Finished) {
			return m, d.ExplainFailure(ctx, e.ID, err)
		}
	}
	if c.ID != "" {
		return nil, fmt.Errorf("%w: %s has no snapshot %q, or a prune has deleted it; see strandline backup list", ErrNoSnapshot, d.Store.Name(), c.ID)
	}
	return nil, fmt.Errorf("%w: none in %s had finished by %s, and the oldest began at %s; see strandline backup list",
		ErrNoSnapshot, d.Store.Name(), c.At.UTC().Format(time.RFC3339), entries[0].Began.Format(time.RFC3339))
}

// clockSlack is the difference between a process's clock and the store's that is taken as normal.
const clockSlack = time.Minute

// storedAt dates an entry by the store if its ID is from the future. IDs keep their order, so one round
// with a fast clock moves all later ones. The estimate is early, so that Choose reads the exact times.
func (e Entry) storedAt(modified time.Time) Entry {
	if !modified.IsZero() && e.Began.Sub(modified) > clockSlack {
		e.Began = modified.UTC().Add(-clockSlack)
	}
	return e
}

// restorable lists the snapshots that no prune has expired, oldest first.
func (d *Destination) restorable(ctx context.Context) ([]Entry, error) {
	expired, err := d.expiredBases(ctx)
	if err != nil {
		return nil, err
	}
	entries, err := d.Entries(ctx)
	return slices.DeleteFunc(entries, func(e Entry) bool { return expired[e.ID] }), err
}

func (d *Destination) expiredBases(ctx context.Context) (map[string]bool, error) {
	ids := map[string]bool{}
	err := visitObjects(ctx, d.Store, expiredPrefix, func(info objstore.Info) error {
		id := strings.TrimPrefix(info.Key, expiredPrefix)
		if _, valid := timeOfID(id); valid {
			ids[id] = true
		}
		return nil
	})
	return ids, err
}

func visitObjects(ctx context.Context, store *objstore.Store, prefix string, visit func(objstore.Info) error) error {
	for info, err := range store.List(ctx, prefix, "") {
		if err != nil {
			return fmt.Errorf("list %s: %w", store.Name(), err)
		}
		if err := visit(info); err != nil {
			return err
		}
	}
	return nil
}

// Listed is a snapshot in the result of List.
type Listed struct {
	Summary
	// Error says why its manifest is unusable.
	Error string `json:"error,omitempty"`
}

// summariesAtOnce bounds the manifests in memory.
const summariesAtOnce = 8

// List describes the snapshots, oldest first. It reads only their manifests.
func (d *Destination) List(ctx context.Context) ([]Listed, error) {
	entries, err := d.Entries(ctx)
	if err != nil {
		return nil, err
	}
	listed, byID := make([]Listed, len(entries)), map[string]*Listed{}
	for i, e := range entries {
		byID[e.ID] = &listed[i]
	}
	err = objcopy.Each(ctx, summariesAtOnce, slices.Values(entries), func(ctx context.Context, e Entry) error {
		summary, err := d.Summary(ctx, e)
		if errors.Is(err, ErrDamaged) || errors.Is(err, segment.ErrVersion) {
			*byID[e.ID] = Listed{Summary: Summary{ID: e.ID, Base: e.Base, Began: e.Began}, Error: err.Error()}
			return nil
		}
		byID[e.ID].Summary = summary
		return err
	})
	if err != nil {
		return nil, err
	}
	for i, e := range entries {
		base := byID[e.Base]
		baseReadable := base != nil && base.Error == ""
		if e.Base != "" && !baseReadable {
			listed[i].Error = fmt.Sprintf("its full manifest %s is missing or unreadable; use another snapshot", Entry{ID: e.Base}.Key())
		}
	}
	remaining, err := d.restorable(ctx) // a prune may have run meanwhile
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(listed, func(l Listed) bool { return wasPruned(remaining, l.ID) }), nil
}

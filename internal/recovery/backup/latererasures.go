package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// CarryErasures makes every rebuild of a snapshot's copy or view apply the erasures of the later
// snapshots (I17). It reads the journal of the newest, and of older ones only while those are damaged.
func (d *Destination) CarryErasures(ctx context.Context, m *Manifest, to objstore.Classes, unsearched rebuild.Unsearched, concurrency int) error {
	entries, err := d.restorable(ctx)
	if err != nil {
		return err
	}
	later := rebuild.LaterErasures{Since: m.Began.Add(-receiptClockSlack).UTC(), Unsearched: unsearched}
	for _, e := range slices.Backward(entries) {
		if e.ID <= m.ID {
			break
		}
		intact, err := d.addErasures(ctx, e, &later, concurrency)
		if err != nil {
			return fmt.Errorf("read the erasures of the later snapshot %s: %w", e.ID, err)
		}
		if intact {
			break
		}
		later.Unreadable = cmp.Or(later.Unreadable, e.ID)
	}
	standard, err := to.Set(string(segment.ClassStandard))
	if err != nil {
		return err
	}
	return later.Store(ctx, standard.First())
}

func (d *Destination) addErasures(ctx context.Context, e Entry, later *rebuild.LaterErasures, concurrency int) (intact bool, _ error) {
	m, err := d.Load(ctx, e)
	if err != nil {
		return false, unlessUnreadable(err)
	}
	view, err := m.OpenView(d.Copies(), snapshot.ViewOptions{NoWrites: true, Shows: func(key string) bool { return !snapshot.StoresRows(key) }})
	if err != nil {
		return false, err
	}
	intact, err = later.Add(ctx, rebuild.Options{
		Classes: view.Classes, Concurrency: concurrency, Now: func() time.Time { return m.Finished }, NewID: uuid.New,
	})
	return intact, errors.Join(unlessUnreadable(err), view.Close())
}

// unlessUnreadable drops the error of a snapshot that is damaged or of a newer release, which must not
// prevent the use of an earlier one.
func unlessUnreadable(err error) error {
	for _, kind := range []error{ErrDamaged, objstore.ErrCorrupt, segment.ErrVersion, journal.ErrNewer} {
		if errors.Is(err, kind) {
			return nil
		}
	}
	return err
}

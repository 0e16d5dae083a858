package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// EventKind is the kind of the events that Enable and Disable record.
	EventKind = "mirror"
	// EventDisabled is the subject of Disable's event.
	EventDisabled = "disabled"
	// noticeTime exceeds the five seconds between a writer's polls of the catalog.
	noticeTime = 6 * time.Second
	// drainPoll spaces Disable's checks for unpublished rows.
	drainPoll = 500 * time.Millisecond
	// keyDelay lets a read that has fetched pieces fetch their key. A slower read fails.
	keyDelay = 5 * time.Second
)

// ErrReenabled means that Disable stopped because someone enabled mirroring again.
var ErrReenabled = fmt.Errorf("%w: mirroring was enabled again while it was being disabled", catalog.ErrConflict)

// Backlog sums up a chain's mirrored rows.
type Backlog struct {
	Chain  segment.Chain
	Rows   uint64
	Bytes  int64
	Oldest time.Time // by the catalog's clock
}

// Backlogs lists the chains that have pieces, in order.
func Backlogs(s *mirrortable.Status) (backlogs []Backlog) {
	for _, e := range s.Extents {
		if n := len(backlogs); n == 0 || backlogs[n-1].Chain != e.Chain {
			backlogs = append(backlogs, Backlog{Chain: e.Chain, Oldest: e.Oldest})
		}
		b := &backlogs[len(backlogs)-1]
		b.Rows, b.Bytes = b.Rows+uint64(e.Next-e.Base), b.Bytes+e.Stored
		if e.Oldest.Before(b.Oldest) {
			b.Oldest = e.Oldest
		}
	}
	return backlogs
}

// switcher is what Enable and Disable work with.
type switcher struct {
	cat     catalog.Catalog
	classes objstore.Classes
	table   mirrortable.Store
	witness *witness.Witness
	before  mirrortable.Status
}

// newSwitcher refuses a catalog that has lost commits.
func newSwitcher(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (s *switcher, err error) {
	s = &switcher{cat: cat, classes: classes, witness: witness.New(cat, classes)}
	s.table = cat.Mirror()
	if err := s.witness.Check(ctx); err != nil {
		return nil, err
	}
	s.before, err = s.table.Status(ctx)
	return s, err
}

// Enable is TurnOn, but returns once running writers have had time to notice.
func Enable(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (changed bool, err error) {
	if changed, err = TurnOn(ctx, cat, classes); err != nil {
		return changed, err
	}
	return changed, AwaitWriters(ctx, cat)
}

// TurnOn turns mirroring on, and reports whether it was off or draining. After an error it can be called again.
func TurnOn(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (changed bool, err error) {
	s, err := newSwitcher(ctx, cat, classes)
	if err != nil {
		return false, err
	}
	if err := s.table.Enable(ctx); err != nil {
		return false, err
	}
	if changed = !s.before.Enabled || s.before.Draining; changed {
		if err := cat.Audit(ctx, EventKind, "enabled", "writers without --ack acknowledge mirrored rows"); err != nil {
			return true, err
		}
	}
	// From here on, a catalog that loses the switch is detected as stale.
	return changed, s.witness.Advance(ctx)
}

// AwaitWriters returns once running writers have had time to poll the catalog.
func AwaitWriters(ctx context.Context, cat catalog.Catalog) error {
	now, err := cat.Now(ctx)
	if err != nil {
		return err
	}
	chains, err := cat.Chains(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(chains, func(c catalog.ChainRow) bool { return !c.Closed && c.LeaseEnd.After(now) }) {
		return wakeup.Wait(ctx, noticeTime)
	}
	return nil
}

// Disable closes the gates, waits until the mirrored rows are published, deletes their keys and
// turns mirroring off. It reports whether it was on. waiting, if set, is called at each check that
// finds unpublished rows. After an error it can be called again; until then, mirrored appends wait
// for the bucket.
func Disable(ctx context.Context, cat catalog.Catalog, classes objstore.Classes, waiting func([]Backlog)) (changed bool, err error) {
	s, err := newSwitcher(ctx, cat, classes)
	if err != nil {
		return false, err
	}
	if changed = s.before.Enabled; changed {
		if err := s.table.Drain(ctx); err != nil {
			return false, err
		}
		for off := false; !off; {
			if off, err = s.drainStep(ctx, waiting); err != nil {
				return false, err
			}
		}
		if err := cat.Audit(ctx, EventKind, EventDisabled, "appends wait for the bucket, or only for the writer's disk if there is no minimum acknowledgement"); err != nil {
			return true, err
		}
	}
	if err := s.witness.Advance(ctx); err != nil || !changed {
		return changed, err
	}
	// Any key that is left was not registered. After a crash here the daily sweep finds it.
	left, err := StoredKeys(ctx, classes)
	if err != nil {
		return true, err
	}
	return true, checkOrphans(ctx, cat, left)
}

// drainStep does the next thing that keeps mirroring from being turned off.
func (s *switcher) drainStep(ctx context.Context, waiting func([]Backlog)) (off bool, err error) {
	status, err := s.table.Status(ctx)
	switch {
	case err != nil:
		return false, err
	case !status.Enabled:
		return true, nil
	case !status.Draining:
		return false, ErrReenabled
	}
	backlogs := Backlogs(&status)
	if len(backlogs) == 0 {
		backlogs, err = s.unverified(ctx)
	}
	switch {
	case err != nil:
		return false, err
	case len(backlogs) > 0:
		if waiting != nil {
			waiting(backlogs)
		}
		return false, wakeup.Wait(ctx, drainPoll)
	case slices.ContainsFunc(status.Keys, func(k mirrortable.Key) bool { return k.Retired.IsZero() }):
		return false, s.table.RetireKeys(ctx, 0)
	case len(status.Keys) > 0:
		return false, s.deleteRetired(ctx)
	}
	if err := s.table.Disable(ctx); !errors.Is(err, catalog.ErrConflict) { // a writer has just registered a key
		return false, err
	}
	return false, wakeup.Wait(ctx, drainPoll)
}

// unverified returns a Backlog without rows for each chain whose mirrored rows a failover may have
// lost. Its next owner checks for that only while mirroring is on.
func (s *switcher) unverified(ctx context.Context) (backlogs []Backlog, _ error) {
	chains, err := stranded.UnverifiedChains(ctx, s.cat)
	if err != nil || len(chains) == 0 {
		return nil, err
	}
	epochs, err := s.cat.Topologies(ctx)
	for _, c := range chains {
		if !slices.ContainsFunc(epochs, func(t catalog.Topology) bool { return t.Epoch > c.Epoch }) {
			backlogs = append(backlogs, Backlog{Chain: c})
		}
	}
	return backlogs, err
}

// deleteRetired deletes keys only after the witness covers their retirement, so that no undetected
// rollback can bring back pieces without their key.
func (s *switcher) deleteRetired(ctx context.Context) error {
	store, err := KeyStore(s.classes)
	if err != nil {
		return err
	}
	if err := wakeup.Wait(ctx, keyDelay); err != nil {
		return err
	}
	session, err := s.cat.Session(ctx)
	if err != nil {
		return err
	}
	ctx = catalog.Within(ctx, session)
	status, err := s.table.Status(ctx)
	if err != nil {
		return err
	}
	if err := s.witness.Advance(ctx); err != nil {
		return err
	}
	for _, key := range status.Keys {
		if key.Retired.IsZero() {
			continue
		}
		results, err := store.Delete(ctx, []string{KeyObject(key.ID)})
		for _, r := range results {
			err = cmp.Or(err, r.Err)
		}
		if err != nil {
			return fmt.Errorf("delete the mirror key %s: %w", KeyObject(key.ID), err)
		}
		// After a crash here the key is still listed as retired, and is deleted again.
		if err := s.table.ForgetKey(ctx, key.ID); err != nil {
			return err
		}
	}
	return nil
}

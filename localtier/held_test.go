package localtier

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/segment"
)

// holdRows hides a loss of two acknowledged rows, and returns their writer after its restart.
// Their segment also has a row that the log has.
func (f *fleet) holdRows(sealed bool, whileAway func()) *fleetWriter {
	a := f.startMirroring(static)
	put := func(stream string) {
		row := segment.Row{Txn: []byte("secret of " + stream), Payload: []byte("secret of " + stream)}
		_, err := a.Append(f.Context(), stream, []segment.Row{row}, AckMirrored)
		noError(f.T, err)
	}
	put("published")
	s, standby := a.shard(0), f.cat.Snapshot()
	put("deleted")
	put("live")
	if sealed {
		a.noBucket.Store(true)
		time.Sleep(30 * time.Second)
	}
	a.kill()
	noError(f.T, os.Remove(filepath.Join(s.dir, mirroring.ReceiptFile)))
	f.cat.Restore(standby)
	f.start("b", stealing).kill()
	whileAway()
	a = f.start("a", stealing)
	f.expectRows(3, 2, a)
	f.expectReported(a, false)
	return a
}

// expectReported checks status, the heartbeat and the alert's metric.
func (f *fleet) expectReported(w *fleetWriter, want bool) {
	f.Helper()
	list, listErr := ListQuarantine(f.Context(), w.dir)
	rows, rowsErr := awaitingSalvage(osFS(), w.dir, time.Now())
	size, err := w.Quarantined()
	noError(f.T, errors.Join(listErr, rowsErr, err))
	if len(list) != 1 || list[0].Provisional == want || list[0].Expires.IsZero() != want || (rows > 0) != want || (size > 0) != want {
		f.Errorf("%d rows and %d bytes are reported of %+v, want some: %t", rows, size, list, want)
	}
}

// reviewAt reviews held rows with the two clocks set ahead.
func (f *fleet) reviewAt(w *fleetWriter, writerAhead, catalogAhead time.Duration) {
	o := w.opts
	o.Now = func() time.Time { return time.Now().Add(writerAhead) }
	f.ahead.Store(int64(catalogAhead))
	reviewHeld(f.Context(), o)
	f.ahead.Store(0)
}

func (f *fleet) quarantineHas(w *fleetWriter, text string) (found bool) {
	noError(f.T, filepath.WalkDir(filepath.Join(w.dir, quarantineDir), func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		found = found || bytes.Contains(b, []byte(text))
		return err
	}))
	return found
}

func TestHeldRowsExpireAfterAWeekByBothClocks(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a := f.holdRows(false, func() {})
		time.Sleep(time.Second)
		f.reviewAt(a, stranded.HoldFor, stranded.HoldFor-time.Minute)
		f.reviewAt(a, stranded.HoldFor-time.Minute, stranded.HoldFor)
		a.noCatalog.Store(true)
		f.reviewAt(a, stranded.HoldFor, stranded.HoldFor)
		a.noCatalog.Store(false)
		f.expectRows(3, 2, a)
		f.reviewAt(a, stranded.HoldFor, stranded.HoldFor)
		f.expectRows(3, 0, a)
		f.expectStranded("")
	})
}

func TestLateEvidenceKeepsHeldRows(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a := f.holdRows(false, func() {})
		noError(f.T, lostcommits.Report(f.Context(), f.cat, "another writer has noticed"))
		time.Sleep(reviewEvery + rejudgeEvery)
		f.reviewAt(a, stranded.HoldFor, stranded.HoldFor)
		f.expectReported(a, true)
		if got := f.salvage(a, a, SalvageOptions{}); got.Rows != 2 {
			f.Errorf("salvaged %+v, want 2 rows", got)
		}
	})
}

// rebuiltChains shows every chain as a rebuild leaves it.
type rebuiltChains struct{ *memory.Catalog }

func (c rebuiltChains) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	row, err := c.Catalog.Chain(ctx, chain)
	row.Closed, row.Owner = true, catalog.RebuildOwner()
	return row, err
}

func TestARebuildKeepsHeldRows(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a := f.holdRows(false, func() {})
		time.Sleep(time.Second)
		o := a.opts
		o.Catalog = rebuiltChains{f.cat}
		reviewHeld(f.Context(), o)
		time.Sleep(asideEvery)
		f.reviewAt(a, stranded.HoldFor, stranded.HoldFor)
		f.expectReported(a, true)
	})
}

func TestDeletesReachHeldRows(t *testing.T) {
	t.Parallel()
	for _, sealed := range []bool{false, true} {
		withFleet(t, 1, func(f *fleet) {
			a := f.holdRows(sealed, func() { noError(f.T, stranded.RecordUnknown(f.Context(), f.cat, "deleted")) })
			time.Sleep(time.Second)
			for _, stream := range []string{"published", "deleted", "live"} {
				if got := f.quarantineHas(a, "secret of "+stream); got != (stream == "live") {
					f.Errorf("sealed %t: the row of %q is on the disk: %t", sealed, stream, got)
				}
			}
			for _, want := range []uint64{1, 0} {
				if got := f.salvage(a, a, SalvageOptions{IncludeDeleted: true}); got.Rows != want || got.Skipped["deleted"] != 1 || !slices.Contains(got.Erased, "deleted") {
					f.Errorf("sealed %t: salvaged %+v, want %d rows and one skipped", sealed, got, want)
				}
			}
			f.expectRows(4, 2, a)
			f.remove("live")
			time.Sleep(reviewEvery + rejudgeEvery)
			if f.quarantineHas(a, "secret") {
				f.Errorf("sealed %t: a deleted row is still on the disk", sealed)
			}
		})
	}
}

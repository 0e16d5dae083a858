package localtier

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
)

// EraseNothing runs an erasure of a stream that matches no row. An external test file sets it, because
// package erasesearch imports this one.
var EraseNothing func(ctx context.Context, cat catalog.Catalog, classes objstore.Classes, stream string) error

func (f *fleet) searchFor(w *fleetWriter, stream string) {
	f.Helper()
	noError(f.T, EraseNothing(f.Context(), f.cat, w.classes, stream))
}

func (f *fleet) wantQuarantineRecords(want int) {
	f.Helper()
	records, err := stranded.ListQuarantined(f.Context(), f.cat)
	noError(f.T, err)
	if len(records) != want || want > 0 && records[0].Streams[erasure.TagOf("s")] != 2 {
		f.Fatalf("the catalog has the quarantines %+v, want %d", records, want)
	}
}

func TestSalvageRefusesRowsThatAnErasureCouldNotSearch(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a, b := salvageScene{afterTakeover: func(f *fleet, b *fleetWriter) { f.searchFor(b, "s") }}.play(f)
		before := b.Status()[0].NextSeq
		for _, o := range []SalvageOptions{{DryRun: true}, {}, {}, {IncludeDeleted: true}} {
			got, err := f.trySalvage(a, b, o)
			if !errors.Is(err, ErrUnsearched) || !maps.Equal(got.Unsearched, map[string]uint64{"s": 2}) {
				f.Fatalf("with %+v: %+v, %v", o, got, err)
			}
		}
		if grown := b.Status()[0].NextSeq - before; grown != 2 {
			f.Errorf("the log grew by %d rows, want those of the other stream", grown)
		}
		f.wantQuarantineRecords(1)
		for _, want := range []uint64{2, 0} {
			if got := f.salvage(a, b, SalvageOptions{IncludeUnsearched: true}); got.Rows != want {
				f.Errorf("with IncludeUnsearched: %+v, want %d rows", got, want)
			}
		}
		f.salvage(a, b, SalvageOptions{})
		f.wantQuarantineRecords(0)
	})
}

func TestSalvageIgnoresAnErasureBeforeItsRows(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a, b := salvageScene{beforeRows: func(f *fleet) { f.searchFor(f.members[0], "s") }}.play(f)
		if got := f.salvage(a, b, SalvageOptions{}); got.Rows != 4 {
			f.Errorf("%+v", got)
		}
	})
}

func TestSalvageKeepsRefusedRowsThroughACrash(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a, b := salvageScene{afterTakeover: func(f *fleet, b *fleetWriter) { f.searchFor(b, "s") }}.play(f)
		before, crashed := b.Status()[0].NextSeq, errors.New("crashed before the progress was saved")
		if _, err := f.trySalvage(a, b, SalvageOptions{Confirm: func(context.Context) error { return crashed }}); !errors.Is(err, crashed) {
			f.Fatal(err)
		}
		f.salvage(a, b, SalvageOptions{IncludeUnsearched: true})
		if grown := b.Status()[0].NextSeq - before; grown != 4 {
			f.Errorf("the log grew by %d rows, want 4", grown)
		}
	})
}

func TestRecordOfAQuarantineFollowsTheDisk(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		a, _ := salvageScene{}.play(f)
		f.wantQuarantineRecords(1)
		list, err := ListQuarantine(f.Context(), a.dir)
		noError(f.T, err)
		a.kill()
		noError(f.T, stranded.ForgetQuarantined(f.Context(), f.cat, list[0].Dir)) // as a rebuild does
		f.start("a")
		time.Sleep(time.Second)
		f.wantQuarantineRecords(1)
		noError(f.T, RemoveQuarantine(f.Context(), list[0]))
		time.Sleep(asideEvery + time.Second)
		f.wantQuarantineRecords(0)
	})
}

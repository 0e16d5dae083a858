package localtier

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/segment"
)

func (f *fleet) trySalvage(from, to *fleetWriter, o SalvageOptions) (SalvageResult, error) {
	f.Helper()
	list, err := ListQuarantine(f.Context(), from.dir)
	if err != nil || len(list) != 1 {
		f.Fatalf("in quarantine: %+v, %v", list, err)
	}
	if o.Catalog, o.Shards = f.cat, 1; o.Send == nil {
		o.Send = to.AppendWith
	}
	if o.Classes == nil {
		o.Classes = to.classes
	}
	if o.Flush == nil {
		o.Flush = func(ctx context.Context, _ segment.Shard) error { return to.Flush(ctx) }
	}
	return SalvageWith(f.Context(), list[0], o)
}

func (f *fleet) salvage(from, to *fleetWriter, o SalvageOptions) SalvageResult {
	f.Helper()
	result, err := f.trySalvage(from, to, o)
	noError(f.T, err)
	return result
}

func (f *fleet) write(w *fleetWriter, ack Ack, streams ...string) {
	f.Helper()
	for _, stream := range streams {
		_, err := w.Append(f.Context(), stream, []segment.Row{{Payload: []byte("row")}}, ack)
		noError(f.T, err)
	}
}

func (f *fleet) remove(stream string) {
	f.Helper()
	s, err := f.cat.DeleteStream(f.Context(), stream)
	noError(f.T, err)
	noError(f.T, stranded.RecordDeletes(f.Context(), f.cat, []catalog.Stream{s}))
}

func (f *fleet) trim(stream string, below segment.Seq) {
	f.Helper()
	_, err := f.cat.TrimStream(f.Context(), stream, segment.Pos{Epoch: 1, Seq: below})
	noError(f.T, err)
}

// salvageScene publishes "s" at seq 1 and "other" at seq 2, and strands two rows of each.
type salvageScene struct {
	beforeRows, ownerDead func(*fleet)
	afterTakeover         func(f *fleet, b *fleetWriter)
}

func (c salvageScene) play(f *fleet) (a, b *fleetWriter) {
	a = f.start("a")
	f.write(a, AckShared, "s", "other")
	if c.beforeRows != nil {
		c.beforeRows(f)
	}
	f.write(a, AckLocal, "other", "s", "s", "other")
	a.kill()
	time.Sleep(fleetLease)
	if c.ownerDead != nil {
		c.ownerDead(f)
	}
	b = f.start("b", stealing)
	if c.afterTakeover != nil {
		c.afterTakeover(f, b)
	}
	return f.start("a"), b
}

func TestSalvageSkipsRowsDeletedSince(t *testing.T) {
	t.Parallel()
	const skipped, appended = "{2 map[s:2] [] []}", "{4 map[] [] []}"
	remove := func(f *fleet) { f.remove("s") }
	removeAfter := func(f *fleet, _ *fleetWriter) { f.remove("s") }
	for name, c := range map[string]struct {
		salvageScene
		want string
	}{
		"untouched":                     {salvageScene{}, appended},
		"deleted":                       {salvageScene{afterTakeover: removeAfter}, skipped},
		"deleted before the takeover":   {salvageScene{ownerDead: remove}, skipped},
		"deleted before the rows":       {salvageScene{beforeRows: remove}, "{4 map[] [] [s]}"},
		"deleted before and after them": {salvageScene{beforeRows: remove, afterTakeover: removeAfter}, skipped},
		"deleted and appended to":       {salvageScene{afterTakeover: func(f *fleet, b *fleetWriter) { f.remove("s"); f.write(b, AckShared, "s") }}, skipped},
		"appended to and deleted":       {salvageScene{afterTakeover: func(f *fleet, b *fleetWriter) { f.write(b, AckShared, "s"); f.remove("s") }}, skipped},
		"appended to":                   {salvageScene{afterTakeover: func(f *fleet, b *fleetWriter) { f.write(b, AckShared, "s") }}, appended},
		"trimmed before them":           {salvageScene{afterTakeover: func(f *fleet, _ *fleetWriter) { f.trim("s", 2) }}, appended},
		"trimmed past them":             {salvageScene{afterTakeover: func(f *fleet, b *fleetWriter) { f.write(b, AckShared, "s", "s"); f.trim("s", 4) }}, skipped},
		"started by both owners":        {salvageScene{beforeRows: remove, afterTakeover: func(f *fleet, b *fleetWriter) { f.write(b, AckShared, "s") }}, "{4 map[] [s] []}"},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, func(f *fleet) {
				a, b := c.play(f)
				before := b.Status()[0].NextSeq
				dry, done := f.salvage(a, b, SalvageOptions{DryRun: true}), f.salvage(a, b, SalvageOptions{})
				text := func(r SalvageResult) string {
					return fmt.Sprintf("{%d %v %v %v}", r.Rows, r.Skipped, r.Recreated, r.Undeleted)
				}
				if text(dry) != c.want || text(done) != c.want {
					f.Errorf("the dry run gave %v and salvage %v, want %s", dry, done, c.want)
				}
				if len(done.Uncertain) > 0 {
					f.Errorf("uncertain: %v", done.Uncertain)
				}
				if grown := b.Status()[0].NextSeq - before; uint64(grown) != done.Rows {
					f.Errorf("the log grew by %d rows", grown)
				}
				for _, want := range []uint64{4 - done.Rows, 0} {
					if got := f.salvage(a, b, SalvageOptions{IncludeDeleted: true}); got.Rows != want || len(got.Skipped) > 0 {
						f.Errorf("with IncludeDeleted: %v, want %d rows", got, want)
					}
				}
			})
		})
	}
}

func TestSalvageIsExactUntilTheFailoverIsDismissed(t *testing.T) {
	t.Parallel()
	sharing := "" // a name in the same group as "new"
	for i := 0; sharing == "" || sha256.Sum256([]byte(sharing))[0] != sha256.Sum256([]byte("new"))[0]; i++ {
		sharing = fmt.Sprint("t", i)
	}
	for name, c := range map[string]struct {
		remove  func(*fleet, *fleetWriter)
		records int // that remain in the end
	}{
		"forgotten stream": {func(f *fleet, b *fleetWriter) {
			f.write(b, AckShared, sharing)
			f.remove(sharing)
			gone, err := f.cat.Stream(f.Context(), sharing)
			noError(f.T, err)
			_, err = forgotten.Forget(f.Context(), f.cat, []catalog.Stream{gone}, forgotten.Finished)
			noError(f.T, err)
		}, 1},
		"unknown stream": {func(f *fleet, _ *fleetWriter) { noError(f.T, stranded.RecordUnknown(f.Context(), f.cat, sharing)) }, 1},
		"prefixes": {func(f *fleet, _ *fleetWriter) {
			for i := range stranded.MaxPrefixes + 10 {
				noError(f.T, stranded.RecordPrefix(f.Context(), f.cat, sharing+strings.Repeat("/", i)))
				time.Sleep(time.Millisecond) // virtual: the oldest are merged
			}
		}, 1 + stranded.MaxPrefixes},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, func(f *fleet) {
				ctx, a := f.Context(), f.start("a")
				f.write(a, AckShared, "s", "old")
				f.write(a, AckLocal, "s", "old", "new", sharing)
				a.kill()
				time.Sleep(fleetLease)
				b := f.start("b", stealing)
				f.remove("s")
				c.remove(f, b)
				a = f.start("a")
				noError(f.T, forgotten.MergeDeletions(ctx, f.cat, time.Now(), 0))
				if got := f.salvage(a, b, SalvageOptions{DryRun: true}); got.Rows != 2 || got.Skipped[sharing] != 1 || len(got.Uncertain) > 0 {
					f.Errorf("%+v, want only the deleted streams skipped", got)
				}

				failovers, err := stranded.List(ctx, f.cat)
				noError(f.T, err)
				noError(f.T, failovers[0].Dismiss(ctx, f.cat))
				noError(f.T, forgotten.MergeDeletions(ctx, f.cat, time.Now(), 0))
				if got := f.salvage(a, b, SalvageOptions{DryRun: true}); got.Rows != 2 {
					f.Errorf("%+v, want the same after a dismissal", got)
				}

				_, err = f.cat.UpdateState(ctx, catalog.StateChange{Key: statetable.RebuildDismissed, Expect: catalog.AnyVersion, Delete: true}) // as if it were old
				noError(f.T, err)
				noError(f.T, forgotten.MergeDeletions(ctx, f.cat, time.Now(), 0))
				if left, err := catalog.AllState(ctx, f.cat, statetable.Deleted); err != nil || len(left) != c.records {
					f.Errorf("%d records remain, want %d: %v", len(left), c.records, err)
				}
				for _, o := range []SalvageOptions{{DryRun: true}, {}, {}} {
					if got := f.salvage(a, b, o); len(got.Skipped) != 3 || !slices.Contains(got.Uncertain, "new") || slices.Contains(got.Uncertain, "s") {
						f.Errorf("%+v, want three skipped streams, of which new is uncertain and s is not", got)
					}
				}
			})
		})
	}
}

func TestSalvageStoresNoRowTwiceIfAStreamIsDeletedBetweenRuns(t *testing.T) {
	t.Parallel()
	for frames := range 5 {
		withFleet(t, 1, func(f *fleet) {
			a, b := salvageScene{}.play(f)
			sent := 0
			_, err := f.trySalvage(a, b, SalvageOptions{Send: func(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (Result, error) {
				if sent++; sent > frames {
					return Result{}, context.Canceled
				}
				return b.AppendWith(ctx, stream, rows, o)
			}})
			if err != nil && !errors.Is(err, context.Canceled) {
				f.Fatal(err)
			}
			progress, _ := filepath.Glob(filepath.Join(a.dir, quarantineDir, "*", salvage.ProgressFile))
			noError(f.T, os.Remove(progress[0])) // as after a crash
			f.remove("s")
			f.salvage(a, b, SalvageOptions{})
			for stream, want := range map[string]int{"s": 0, "other": 3} {
				if plan, err := f.cat.Plan(f.Context(), catalog.PlanRequest{Stream: stream}); err != nil || len(plan.Refs) != want {
					f.Errorf("interrupted after %d frames: %q has %d rows, want %d: %v", frames, stream, len(plan.Refs), want, err)
				}
			}
		})
	}
}

func TestSalvageSkipsAFrameWhoseStreamIsDeletedAfterItsCheck(t *testing.T) {
	t.Parallel()
	for name, held := range map[string]bool{"before the owner's check": false, "after the owner's check": true} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, func(f *fleet) {
				a, b := salvageScene{}.play(f)
				var once sync.Once
				var deleting sync.WaitGroup
				got := f.salvage(a, b, SalvageOptions{Send: func(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (Result, error) {
					if stream == "s" {
						once.Do(func() {
							_, resume, err := b.PauseStreams(ctx, "s", false)
							noError(f.T, err)
							deleting.Go(func() {
								defer resume()
								time.Sleep(time.Second) // virtual: an append reaches the pause meanwhile
								f.remove("s")
							})
							if !held {
								deleting.Wait()
							}
						})
					}
					return b.AppendWith(ctx, stream, rows, o)
				}})
				deleting.Wait()
				if got.Rows != 2 || got.Skipped["s"] != 2 {
					f.Errorf("got %+v, want both rows of s skipped", got)
				}
			})
		})
	}
}

func TestDeleteWithoutAFailoverStoresNoRecord(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, func(f *fleet) {
		f.write(f.start("a", static), AckShared, "s")
		f.members[0].kill()
		f.write(f.start("a", static), AckLocal, "other")
		f.remove("s")
		if d, err := stranded.DeletionOf(f.Context(), f.cat, "s"); err != nil || d != (stranded.Deleted{}) {
			f.Errorf("recorded %+v: %v", d, err)
		}
	})
}

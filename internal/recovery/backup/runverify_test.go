package backup_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// fillEveryKind leaves a stream object, a pack, slots, a head and a deleted stream.
func (x *runSite) fillEveryKind() {
	x.writer.Write("large", localtier.AckShared, 20, 64<<10)
	x.write("deleted")
	x.Audit()
	sitetest.Must(x.Node(nil).Catalog.DeleteStream(x.T.Context(), "deleted"))(x.T)
	for range 3 {
		x.write("a")
	}
	x.writer.Stop()
	for _, prefix := range []string{segment.ObjPrefix, segment.PackPrefix, segment.SegPrefix, segment.RWPrefix} {
		if len(x.keys(prefix)) == 0 {
			x.T.Fatalf("there is no object under %s", prefix)
		}
	}
}

// omitting returns a copy of the bucket whose listings lack some keys.
func (x *runSite) omitting(omits func(key string) bool) objstore.Classes {
	bucket := memstore.New(memstore.Options{})
	for key, body := range x.Bucket.Dump() {
		sitetest.Must(x.store(bucket).PutOnce(x.T.Context(), key, body, nil))(x.T)
	}
	return objstore.Classes{"standard": {x.store(faultstore.Omitting(bucket, func(_, key string) bool { return omits(key) }))}}
}

func (x *runSite) wantStreamsOf(what string, cat catalog.Catalog) {
	x.T.Helper()
	for _, name := range []string{"a", "large", "deleted"} {
		want, have := sitetest.Must(x.Cat.Stream(x.T.Context(), name))(x.T), sitetest.Must(cat.Stream(x.T.Context(), name))(x.T)
		if have.Last != want.Last || have.LiveFrom != want.LiveFrom {
			x.T.Errorf("%s has %s from %s to %s, want %s to %s", what, name, have.LiveFrom, have.Last, want.LiveFrom, want.Last)
		}
	}
}

func TestNoRecoveryTrustsAListingThatOmitsObjects(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.fillEveryKind()
		for _, prefix := range slices.Concat(x.keys(""), []string{segment.SegPrefix, segment.ObjPrefix}) {
			classes := x.omitting(func(key string) bool { return strings.HasPrefix(key, prefix) })
			report := sitetest.Must(check.Fsck(t.Context(), x.Cat, classes, check.Config{Sample: -1}))(t)
			if report.Verdict != check.Unlisted {
				t.Errorf("fsck without %s: %s", prefix, report.Verdict)
			}
			for i, recovery := range []func(objstore.Classes) (catalog.Catalog, string){x.byBackup, x.byIndex, x.byRebuild} {
				cat, doubt := recovery(classes)
				if doubt == "" {
					x.wantStreamsOf(fmt.Sprintf("recovery %d without %s", i, prefix), cat)
				} else if !strings.HasPrefix(prefix, segment.JournalPrefix) { // nothing names the record of deleted slots
					t.Errorf("recovery %d without %s: %s", i, prefix, doubt)
				}
			}
		}
	})
}

func (x *runSite) byBackup(classes objstore.Classes) (_ catalog.Catalog, doubt string) {
	x.vault = memstore.New(memstore.Options{})
	m := sitetest.Must(backup.Run(x.T.Context(), backup.RunOptions{Source: classes, To: x.store(renamedVault{x.vault})}))(x.T)
	if m.Incomplete != "" {
		return nil, m.Incomplete
	}
	return x.rebuilt(m), ""
}

func (x *runSite) byIndex(classes objstore.Classes) (_ catalog.Catalog, doubt string) {
	create := func(context.Context) (catalog.Catalog, error) { return memory.New(memory.Options{}), nil }
	index, err := bucketindex.OfBuckets(x.T.Context(), classes, bucketindex.Options{Create: create})
	if errors.Is(err, bucketindex.ErrIncomplete) {
		return nil, err.Error()
	}
	x.Must(err)
	x.T.Cleanup(func() { x.Must(index.Close()) })
	return index.Catalog, ""
}

// byRebuild also requires its dry run to agree.
func (x *runSite) byRebuild(classes objstore.Classes) (_ catalog.Catalog, doubt string) {
	cat := memory.New(memory.Options{})
	o := rebuild.Options{Classes: classes, Now: time.Now, NewID: uuid.New, Create: func(context.Context) (catalog.Catalog, error) { return cat, nil }}
	o.DryRun = true
	predicted := sitetest.Must(rebuild.Run(x.T.Context(), o))(x.T)
	o.DryRun = false
	report := sitetest.Must(rebuild.Run(x.T.Context(), o))(x.T)
	if predicted.Rows != report.Rows || predicted.Doubt() != report.Doubt() {
		x.T.Errorf("the dry run reported %+v, and the rebuild %+v", predicted, report)
	}
	return cat, report.Doubt()
}

type renamedVault struct{ objstore.Driver }

func (renamedVault) Name() string { return "vault" }

func TestUnchangedListingDoesNotHideANewSlot(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.round()
		before := x.keys("")
		x.write("a")
		x.write("a")
		opts := x.options()
		opts.Source["standard"][0] = x.store(faultstore.Omitting(x.Bucket, func(_, key string) bool { return !slices.Contains(before, key) }))
		restored := x.rebuilt(sitetest.Must(backup.Run(t.Context(), opts))(t))
		if have, want := sitetest.Must(restored.Stream(t.Context(), "a"))(t).Last, sitetest.Must(x.Cat.Stream(t.Context(), "a"))(t).Last; have != want {
			t.Errorf("the stream ends at %s, want %s", have, want)
		}
	})
}

func TestOmittedTrimRecordsReturnNoExpiredRows(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.fillEveryKind()
		x.Audit()
		before := x.keys("")
		// Like an expiry, this trim has no linked journal entry.
		trimmed := sitetest.Must(x.Cat.TrimStream(t.Context(), "a", sitetest.Must(x.Cat.Stream(t.Context(), "a"))(t).Last))(t)
		x.Audit()
		trims := x.keys(segment.TrimsPrefix)
		if len(trims) == 0 || slices.Contains(before, slices.Max(trims)) {
			t.Fatalf("the trim has no record: %q", trims)
		}
		for _, prefix := range append(trims, segment.TrimsPrefix) {
			classes := x.omitting(func(key string) bool { return strings.HasPrefix(key, prefix) })
			x.vault = memstore.New(memstore.Options{})
			m := sitetest.Must(backup.Run(t.Context(), backup.RunOptions{Source: classes, To: x.store(renamedVault{x.vault})}))(t)
			for _, key := range trims {
				if _, found := m.Find(0, key); !found {
					t.Errorf("without %s in the listing, the snapshot lacks %s", prefix, key)
				}
			}
			if have := sitetest.Must(x.rebuilt(m).Stream(t.Context(), "a"))(t); have.LiveFrom != trimmed.LiveFrom {
				t.Errorf("without %s in the listing, the stream starts at %s, want %s", prefix, have.LiveFrom, trimmed.LiveFrom)
			}
		}
	})
}

func TestSnapshotOfASourceThatLostRowsIsIncomplete(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.fillEveryKind()
		intact := x.round()
		sitetest.Must(x.Bucket.Delete(t.Context(), x.keys(segment.ObjPrefix)))(t)
		searches := 0
		x.beforeListing(segment.StreamPrefix("large"), func(n int) { searches = n })
		for range 3 {
			time.Sleep(time.Minute)
			if m := x.round(); !strings.Contains(m.Incomplete, `"large"`) || !m.CompleteAsOf.IsZero() {
				t.Fatalf("got %+v", m.Summary())
			}
		}
		if s := x.runner.Stats(); s.Intact.ID != intact.ID || searches != 1 {
			t.Errorf("after %d searches, the newest intact snapshot is %s", searches, s.Intact.ID)
		}
	})
}

func TestTruncatedReadMarksNoSnapshotAsIncomplete(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.fillEveryKind()
		x.onVault = func(c faultstore.Call) (f faultstore.Fault) {
			if c.Op == objstore.OpGet && strings.HasPrefix(c.Key, backup.DataPrefix) {
				f.Kind = faultstore.ShortBody
			}
			return f
		}
		x.roundFails(objstore.ErrShort)
		x.onVault = func(faultstore.Call) (f faultstore.Fault) { return f }
		if m := x.round(); m.Incomplete != "" {
			t.Errorf("the next snapshot is incomplete: %s", m.Incomplete)
		}
	})
}

func TestCheckReadsEachCopyOnce(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.Audit()
		x.round()
		x.restart()
		reads := map[string]int{}
		x.onVault = func(c faultstore.Call) faultstore.Fault {
			if c.Op == objstore.OpGet && strings.HasPrefix(c.Key, backup.DataPrefix) {
				reads[c.Key]++
			}
			return faultstore.Fault{}
		}
		for i := range 3 {
			x.write(fmt.Sprint("stream", i))
			x.round()
		}
		for key, n := range reads {
			if n > 1 || strings.HasPrefix(key, backup.DataPrefix+slices.Max(x.keys(segment.SegPrefix))) {
				t.Errorf("%s was read %d times", key, n)
			}
		}
		if len(reads) == 0 {
			t.Error("no copy was read")
		}
	})
}

func TestMomentPrecedesTheRowsOfADeadMirroringWriter(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		wantMoment := func(state string, want func(m *backup.Manifest) time.Time) {
			t.Helper()
			for range 2 { // the second round is unchanged
				m := x.round()
				index := sitetest.Must(bucketindex.OfBuckets(t.Context(), x.Classes, bucketindex.Options{}))(t)
				if !m.CompleteAsOf.Equal(want(m)) || !index.CompleteAsOf.Equal(want(m)) {
					t.Errorf("%s, the backup has the moment %s and the index %s, want %s", state, m.CompleteAsOf, index.CompleteAsOf, want(m))
				}
				x.Must(index.Close())
				x.restart()
				time.Sleep(time.Second)
			}
		}
		began := func(m *backup.Manifest) time.Time { return m.Began }
		wantMoment("without a mirror", began)

		x.writer.Stop()
		x.EnableMirror()
		x.startWriter()
		x.writer.Write("a", localtier.AckMirrored, 1, 100)
		time.Sleep(time.Minute)
		published := time.Now()
		x.writer.Write("a", localtier.AckMirrored, 1, 100)
		time.Sleep(time.Minute)
		x.writer.Write("a", localtier.AckMirrored, 100, 100)
		x.writer.Kill()
		time.Sleep(45 * time.Second)
		wantMoment("after the writer died", func(*backup.Manifest) time.Time { return published })

		x.startWriter()
		x.write("a")
		x.writer.Stop()
		time.Sleep(time.Minute)
		wantMoment("after a clean stop", began)
	})
}

func TestMomentSurvivesAListingThatLosesTheMirrorKey(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.writer.Stop()
		x.EnableMirror()
		x.startWriter()
		x.writer.Write("a", localtier.AckMirrored, 1, 100)
		time.Sleep(time.Minute)
		x.writer.Write("a", localtier.AckMirrored, 100, 100)
		x.writer.Kill()
		time.Sleep(time.Minute)
		want := x.round().CompleteAsOf

		opts := x.options()
		opts.Source["standard"][0] = x.store(faultstore.Omitting(x.Bucket, func(_, key string) bool { return strings.HasPrefix(key, segment.MirrorPrefix) }))
		for range 2 {
			time.Sleep(time.Minute)
			if m := sitetest.Must(backup.Run(t.Context(), opts))(t); !m.CompleteAsOf.Equal(want) {
				t.Errorf("the moment is %s, want %s", m.CompleteAsOf, want)
			}
		}
	})
}

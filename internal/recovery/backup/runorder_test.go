package backup_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestRecreatedTopicsNeitherStarveNorMix(t *testing.T) {
	const stream, key = "topics/t/0", topic.TopicKeys + "t"
	onRunSite(t, func(t *testing.T, x *runSite) {
		ctx, cat := t.Context(), x.Node(nil).Catalog
		lastRows := map[string]segment.Pos{} // by the topic's record
		recreate := func() {
			if len(lastRows) > 0 {
				sitetest.Must(cat.DeleteStream(ctx, stream))(t)
			}
			record := fmt.Sprintf(`{"id":"%d","partitions":1}`, len(lastRows))
			x.Must(journal.Batch(ctx, func(ctx context.Context) error {
				return sitetest.ErrOf(cat.UpdateState(ctx, catalog.StateChange{Key: key, Value: []byte(record), Expect: catalog.AnyVersion}))
			}))
			x.write(stream)
			lastRows[record] = sitetest.Must(cat.Stream(ctx, stream))(t).Last
		}
		x.onSource = func(c faultstore.Call) faultstore.Fault {
			if c.Op == objstore.OpList {
				return faultstore.Fault{Before: recreate}
			}
			return faultstore.Fault{}
		}
		restored := x.rebuilt(x.round())
		record := string(sitetest.Must(restored.GetState(ctx, key))(t).Value)
		if last := sitetest.Must(restored.Stream(ctx, stream))(t).Last; last != lastRows[record] {
			t.Errorf("the topic %s ends at %v instead of %v", record, last, lastRows[record])
		}
	})
}

func TestSnapshotIsCompleteWheneverTheSourceChanges(t *testing.T) {
	for name, change := range map[string]func(*runSite){
		"compaction": func(x *runSite) { x.write("a"); x.Audit() },
		"checkpoint": func(x *runSite) {
			x.write("a")
			sitetest.Must(journal.New(x.Cat, x.Classes).Replace(x.T.Context(), 1))(x.T)
		},
		"reshard": func(x *runSite) { x.writer.Stop(); x.Reshard(2); x.startWriter(); x.write("a") },
		"rebuild": func(x *runSite) { x.writer.Stop(); x.Rebuild(false) },
	} {
		t.Run(name, func(t *testing.T) {
			stride := 1
			if testing.Short() {
				stride = 7
			}
			for n, reached := 1, true; reached; n += stride {
				reached = false
				onRunSite(t, func(t *testing.T, x *runSite) {
					x.onSource = func(c faultstore.Call) faultstore.Fault {
						if c.N != n {
							return faultstore.Fault{}
						}
						reached = true
						return faultstore.Fault{Before: func() { change(x) }}
					}
					m, err := x.runner.Round(t.Context())
					if err != nil && name == "compaction" { // it takes so long that the request times out
						m, err = x.runner.Round(t.Context())
					}
					x.Must(err)
					sitetest.Must(x.rebuilt(m).Stream(t.Context(), "a"))(t)
				})
			}
		})
	}
}

// skippingLister omits one key from the next listing that has it, as a store may if the key is new.
type skippingLister struct {
	objstore.Driver
	skip string
}

func (d *skippingLister) List(ctx context.Context, prefix, after, token string, limit int) (objstore.Page, error) {
	page, err := d.Driver.List(ctx, prefix, after, token, limit)
	if i := slices.IndexFunc(page.Objects, func(o objstore.Info) bool { return o.Key == d.skip }); i >= 0 {
		page.Objects, d.skip = slices.Delete(page.Objects, i, i+1), ""
	}
	return page, err
}

func TestListingsMaySkipNewObjects(t *testing.T) {
	for prefix, listing := range map[string]int{segment.SegPrefix: 2, segment.JournalPrefix: 1} {
		onRunSite(t, func(t *testing.T, x *runSite) {
			opts := x.options()
			source := &skippingLister{Driver: opts.Source["standard"].First().Driver()}
			opts.Source["standard"][0] = x.store(source)
			change := func() {
				x.write("a")
				sitetest.Must(x.Node(nil).Catalog.DeleteStream(t.Context(), "a"))(t)
			}
			x.beforeListing(prefix, func(n int) {
				if n == listing {
					change()
					source.skip = slices.Max(x.keys(prefix))
					change()
				}
			})
			x.rebuilt(sitetest.Must(backup.Run(t.Context(), opts))(t))
		})
	}
}

func TestListingMustFitTheReadGrace(t *testing.T) {
	onRunSite(t, func(_ *testing.T, x *runSite) {
		x.onSource = func(faultstore.Call) faultstore.Fault {
			return faultstore.Fault{Before: func() { time.Sleep(2 * time.Second) }}
		}
		x.roundFails(snapshot.ErrUnstable)
	})
}

func TestSnapshotKeepsTheRotatingWitnessOfItsStart(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		w := witness.New(x.Cat, x.Classes)
		w.Rotate()
		advance := func(int) {
			for range witness.Keys + 3 {
				x.Must(w.Advance(t.Context()))
			}
		}
		advance(0)
		want := sitetest.Must(witness.Read(t.Context(), x.Classes))(t)
		x.beforeListing(segment.SegPrefix, advance)
		view := sitetest.Must((&backup.Destination{Store: x.store(x.vault)}).OpenView(x.round(), backup.Filter{}))(t)
		if mark := sitetest.Must(witness.Read(t.Context(), view.Classes))(t); mark != want {
			t.Errorf("the snapshot has the mark %v instead of %v", mark, want)
		}
		x.Must(view.Close())
	})
}

func TestSnapshotHasSlotsThatOnlyAReplicaHolds(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.writer.Stop()
		replica, opts := x.store(memstore.New(memstore.Options{})), x.options()
		for key, body := range x.Bucket.Dump() {
			if key == segment.StampKey() || strings.HasPrefix(key, segment.SegPrefix) {
				sitetest.Must(replica.PutOnce(t.Context(), key, body, nil))(t)
			}
		}
		sitetest.Must(x.Bucket.Delete(t.Context(), x.keys(segment.SegPrefix)))(t)
		opts.Source["standard"] = append(opts.Source["standard"], replica)
		restored := x.rebuilt(sitetest.Must(backup.Run(t.Context(), opts))(t))
		sitetest.Must(restored.Stream(t.Context(), "a"))(t)
	})
}

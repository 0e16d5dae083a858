package backup_test

import (
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/recovery/backup"
)

func TestPruneDeletesNothingIfItsListingOmitsAKeptSnapshot(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		for range 12 {
			x.write("a")
			x.round()
			time.Sleep(30 * time.Minute)
		}
		prune := func(omitted string) error {
			vault := x.store(faultstore.Omitting(x.vault, func(_, key string) bool { return key == omitted }))
			return sitetest.ErrOf((&backup.Destination{Store: vault}).Prune(t.Context(), keepFor(24*time.Hour)))
		}
		x.Must(prune(""))
		keys, kept := x.vault.Keys(), sitetest.Must((&backup.Destination{Store: x.store(x.vault)}).Entries(t.Context()))(t)
		for _, e := range kept[1 : len(kept)-1] { // the first is only a base, and nothing names the newest
			x.Want(prune(e.Key()), objcopy.ErrOmitted)
		}
		if len(kept) < 6 || len(kept) == 12 || !slices.Equal(keys, x.vault.Keys()) {
			t.Errorf("%d manifests were kept, and %d of %d objects", len(kept), len(x.vault.Keys()), len(keys))
		}
	})
}

func TestChoiceDoesNotSkipAnOmittedSnapshot(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		var taken []*backup.Manifest
		for range 3 {
			x.write("a")
			taken = append(taken, x.round())
			time.Sleep(time.Minute)
		}
		for _, omitted := range taken[:2] {
			vault := &backup.Destination{Store: x.store(faultstore.Omitting(x.vault, func(_, key string) bool { return key == omitted.Entry().Key() }))}
			for _, choice := range []backup.Choice{{At: omitted.Finished}, {ID: omitted.ID}} {
				x.Want(sitetest.ErrOf(vault.Choose(t.Context(), choice)), objcopy.ErrOmitted)
			}
			for _, choice := range []backup.Choice{{}, {ID: taken[2].ID}} {
				x.Must(sitetest.ErrOf(vault.Choose(t.Context(), choice)))
			}
		}
	})
}

package rebuild

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// RestoreKey exists in the first bucket from the start of a restore to its end.
const RestoreKey = segment.MetaPrefix + "restore"

// LostTrimsKey exists alongside RestoreKey if the restore had to omit a record under trims/.
const LostTrimsKey = RestoreKey + "-lost-trims"

// CurrentCatalogKey exists alongside RestoreKey if the surviving catalog was current. It holds that catalog's witness.
// A rebuild makes the catalog stale, so a repeated one would otherwise prefer the snapshot and undo later changes.
const CurrentCatalogKey = RestoreKey + "-catalog"

// findRestoreMarks requests the keys of a restore that the listing lacked. Without them it would be an
// ordinary rebuild, which issues the positions and offsets of undone rows again.
func (r *run) findRestoreMarks(ctx context.Context) error {
	if r.Scratch || !r.writesBuckets() {
		return nil
	}
	if !r.fromBackup {
		if err := r.addOmitted(ctx, r.buckets[0], []string{RestoreKey}); err != nil {
			return err
		}
	}
	if !r.fromBackup {
		return nil
	}
	var unseen []string
	if !r.lostTrims {
		unseen = append(unseen, LostTrimsKey)
	}
	if !r.hasLaterErasures {
		unseen = append(unseen, ErasuresKey)
	}
	return r.addOmitted(ctx, r.buckets[0], unseen)
}

// recordCurrentCatalog does nothing outside a restore.
func (r *run) recordCurrentCatalog(ctx context.Context) error {
	home := r.buckets[0]
	_, err := home.Head(ctx, RestoreKey)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	mark, err := r.previousWitness(ctx)
	if err != nil || mark == nil {
		return err
	}
	_, err = home.PutOnce(ctx, CurrentCatalogKey, mark, nil)
	if errors.Is(err, objstore.ErrExists) {
		return nil
	}
	return err
}

// recallCurrentCatalog recognises a catalog that only an interrupted run of this restore made stale.
func (r *run) recallCurrentCatalog(ctx context.Context) error {
	home := r.buckets[0]
	if r.previousCurrent || home.stamp.Rebuilding == "" {
		return nil
	}
	recorded, _, err := home.ReadAll(ctx, CurrentCatalogKey, catalog.MaxStateValue)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", CurrentCatalogKey, err)
	}
	mark, err := r.previousWitness(ctx)
	r.previousCurrent = mark != nil && bytes.Equal(mark, recorded)
	return err
}

// previousWitness returns nil if the previous catalog has none.
func (r *run) previousWitness(ctx context.Context) ([]byte, error) {
	stored, err := r.Previous.GetState(ctx, witness.StateKey)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, fmt.Errorf("read the previous catalog: %w", err)
	}
	return stored.Value, nil
}

// refuseUnfinishedCopy relies on a restore writing the deployment ID object after all others.
func (r *run) refuseUnfinishedCopy(ctx context.Context) error {
	home := r.buckets[0]
	if home.etag != "" {
		return nil
	}
	_, err := home.Head(ctx, RestoreKey)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	if err != nil && !isDamage(err) {
		return err
	}
	return fmt.Errorf("%w: %s holds an unfinished copy of a backup; run strandline backup restore again", check.ErrNoDeployment, home.Name())
}

// RefuseLiveCatalog returns ErrLive if a writer or an auditor uses o.Previous. It needs o.Wait and
// o.Probes, and no bucket.
func RefuseLiveCatalog(ctx context.Context, o Options) error {
	o.Concurrency = cmp.Or(o.Concurrency, defaultConcurrency)
	r := &run{Options: o}
	first, err := r.readActivity(ctx)
	registered := len(first.heartbeats) + len(first.leased) + first.auditors
	if err != nil || registered == 0 {
		return err
	}
	r.progress(fmt.Sprintf("Looking for running writers and auditors for %s", watchTime), 0, 0)
	evidence, err := r.watch(ctx, first, func(context.Context) (bool, error) { return false, nil })
	if err != nil || len(evidence) == 0 {
		return err
	}
	return fmt.Errorf("%w: %s; stop all its processes and run the command again", ErrLive, strings.Join(evidence, ", and "))
}

// KeepLossesOf drops the losses of the streams that are not wanted. Losses of unknown streams remain.
func (r *Report) KeepLossesOf(wanted func(stream string) bool) {
	unwanted := func(m Missing) bool { return m.Stream != "" && !wanted(m.Stream) }
	r.Missing, r.Accepted = slices.DeleteFunc(r.Missing, unwanted), slices.DeleteFunc(r.Accepted, unwanted)
	r.Unsearched = slices.DeleteFunc(r.Unsearched, func(stream string) bool { return !wanted(stream) })
	r.Verified = r.lossesKnown && !r.Incomplete()
}

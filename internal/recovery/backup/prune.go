package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/timetext"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// ErrUnverified means that a prune could not show the newest snapshot to be complete.
var ErrUnverified = errors.New("the newest snapshot failed verification")

// pruneBatch is the number of keys in one of S3's delete requests.
const pruneBatch = 1000

// PruneOptions configure Prune.
type PruneOptions struct {
	Work
	// Keep is how far back from the newest snapshot any time stays restorable, from one snapshot per hour.
	Keep time.Duration
	// Force skips the verification of the newest snapshot.
	Force  bool
	DryRun bool
	Now    func() time.Time
}

// Validate refuses a period that would have no effect of its own, and is probably in the wrong unit.
func (o PruneOptions) Validate() error {
	if o.Keep < MinKeep {
		return node.Usagef("--keep must be at least %s, such as 7d; m means minutes, so use 90d for three months", timetext.FormatDuration(MinKeep))
	}
	return nil
}

// Pruned is what a prune deleted, or would delete.
type Pruned struct {
	DryRun           bool      `json:"dry_run"`
	KeptSnapshots    int       `json:"kept_snapshots"`
	Oldest           time.Time `json:"oldest_kept,omitzero"`
	Newest           time.Time `json:"newest_kept,omitzero"`
	DeletedSnapshots int       `json:"deleted_snapshots"`
	DeletedObjects   int       `json:"deleted_objects"`
	DeletedBytes     int64     `json:"deleted_bytes"`
	AbortedUploads   int       `json:"aborted_uploads"`
	// RecentObjects are in no kept snapshot, but a running round may need them.
	RecentObjects int `json:"recent_objects"`
	// UnknownObjects have keys that no backup writes, and are kept.
	UnknownObjects int      `json:"unknown_objects"`
	Notes          []string `json:"notes,omitempty"`
}

// prune is one run of Prune.
type prune struct {
	PruneOptions
	from    *Destination
	newest  *Manifest
	policy  prunePolicy
	plan    prunePlan
	expired map[string]bool // by ID; see expiredPrefix
	planned map[string]bool // by ID
	linked  []string        // the keys that the kept manifests name
	// needed has a hash of each key that a kept snapshot names. A collision only keeps an object for this run.
	needed map[uint64]struct{}
	seed   maphash.Seed
	result Pruned
}

// Prune deletes old snapshots, and then the objects that only they named. It needs no lock, and can be
// interrupted at any point. It deletes nothing unless it can read every manifest that it keeps.
func (d *Destination) Prune(ctx context.Context, o PruneOptions) (*Pruned, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	newest, err := d.Choose(ctx, Choice{})
	if errors.Is(err, ErrNoSnapshot) {
		return &Pruned{DryRun: o.DryRun, Notes: []string{"No backup has finished yet, so everything is kept."}}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("nothing was deleted: %w", explainUnreadable(err))
	}
	p := &prune{PruneOptions: o, from: d, newest: newest, planned: map[string]bool{}, needed: map[uint64]struct{}{}, seed: maphash.MakeSeed()}
	for _, step := range []func(context.Context) error{p.verifyNewest, p.setPolicy, p.planManifests, p.refuseOmitted} {
		if err := step(ctx); err != nil {
			return nil, fmt.Errorf("nothing was deleted: %w", err)
		}
	}
	for _, step := range []func(context.Context) error{p.deleteManifests, p.deleteObjects} {
		if err := step(ctx); err != nil {
			return nil, fmt.Errorf("%w; the kept snapshots are unchanged, so run the prune again", err)
		}
	}
	if err := p.abortUploads(ctx); err != nil {
		p.result.Notes = append(p.result.Notes, fmt.Sprintf("Unfinished uploads were not deleted: %v.", err))
	}
	if err := p.recordSuccess(ctx); err != nil {
		p.result.Notes = append(p.result.Notes, fmt.Sprintf("The time of this prune was not recorded, so StrandlineBackupPruneOverdue may fire: %v.", err))
	}
	p.noteVersioning(ctx)
	return &p.result, context.Cause(ctx)
}

func explainUnreadable(err error) error {
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w; to prune, put that manifest back, or delete the manifests that strandline backup list shows as unreadable", err)
}

func (p *prune) verifyNewest(ctx context.Context) error {
	if p.Force {
		return nil
	}
	v, err := p.from.Verify(ctx, p.newest, VerifyOptions{Work: p.Work})
	if err != nil || v.OK() {
		return err
	}
	return fmt.Errorf("%w, so older ones than %s may have the only copy of some rows; run strandline backup verify for details, or pass --force", ErrUnverified, p.newest.ID)
}

// setPolicy dates the newest snapshot by the earliest of three clocks, so that one fast clock expires nothing.
func (p *prune) setPolicy(ctx context.Context) error {
	info, err := p.from.Store.Head(ctx, p.newest.Entry().Key())
	if err != nil {
		return err
	}
	now, byStore := p.Now(), info.Modified.Add(p.newest.Began.Sub(p.newest.Finished))
	p.policy = prunePolicy{newest: slices.MinFunc([]time.Time{p.newest.Began, byStore, now}, time.Time.Compare)}
	return nil
}

// lastBeforePeriod returns the ID of the snapshot that Choose selects for the start of the period, or "".
// It takes only the round's duration from a manifest, whose clock may have been fast.
func (p *prune) lastBeforePeriod(ctx context.Context, entries []Entry) (string, error) {
	start := p.policy.newest.Add(-p.Keep)
	for _, e := range slices.Backward(entries) {
		if p.expired[e.ID] || e.Began.After(start) {
			continue
		}
		s, err := p.from.Summary(ctx, e)
		if err != nil {
			return "", explainUnreadable(err)
		}
		finished := e.Began.Add(s.Finished.Sub(s.Began))
		if !finished.After(start) {
			return e.ID, nil
		}
	}
	return "", nil
}

// listManifests refuses an unknown key, because it may be the manifest of a newer release.
func (p *prune) listManifests(ctx context.Context) (entries []Entry, _ error) {
	err := visitObjects(ctx, p.from.Store, SnapshotsPrefix, func(info objstore.Info) error {
		e, valid := parseEntry(info.Key)
		if !valid {
			return fmt.Errorf("%w: %q in %s may be a snapshot; use the strandline version that wrote it, or move it away", segment.ErrUnknownKey, info.Key, p.from.Store.Name())
		}
		entries = append(entries, e.storedAt(info.Modified))
		return nil
	})
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.ID, b.ID) })
	return entries, err
}

func (p *prune) planManifests(ctx context.Context) (err error) {
	p.announce("Reading the manifests")
	p.expired, err = p.from.expiredBases(ctx)
	if err != nil {
		return err
	}
	entries, err := p.listManifests(ctx)
	if err != nil {
		return err
	}
	p.policy.oldest, err = p.lastBeforePeriod(ctx, entries)
	if err != nil {
		return err
	}
	p.plan = p.policy.plan(entries, p.expired)
	kept := p.plan.kept
	if !slices.ContainsFunc(kept, func(e Entry) bool { return e.ID == p.newest.ID }) {
		return fmt.Errorf("%w: snapshot %s is no longer listed; run the prune again", objstore.ErrConflict, p.newest.ID)
	}
	p.result = Pruned{DryRun: p.DryRun, KeptSnapshots: len(kept), Newest: kept[0].Began, Oldest: kept[len(kept)-1].Began}
	for _, e := range slices.Concat(p.plan.bases, p.plan.deleted) {
		p.planned[e.ID] = true
		if !p.expired[e.ID] {
			p.result.DeletedSnapshots++
		}
	}
	if err := p.keepObjectsOf(ctx, kept); err != nil {
		return err
	}
	return p.keepNewSnapshots(ctx)
}

// keepNewSnapshots protects the objects and the bases of the manifests that the last listing lacked.
func (p *prune) keepNewSnapshots(ctx context.Context) error {
	entries, err := p.listManifests(ctx)
	if err != nil {
		return err
	}
	entries = slices.DeleteFunc(entries, func(e Entry) bool { return p.planned[e.ID] })
	for _, e := range entries {
		if i := slices.IndexFunc(p.plan.deleted, func(old Entry) bool { return old.ID == e.Base }); i >= 0 {
			p.plan.bases = append(p.plan.bases, p.plan.deleted[i])
			p.plan.deleted = slices.Delete(p.plan.deleted, i, i+1)
		}
	}
	return p.keepObjectsOf(ctx, entries)
}

func (p *prune) keepObjectsOf(ctx context.Context, entries []Entry) error {
	for _, e := range entries {
		m, err := p.from.Load(ctx, e)
		if err != nil {
			return explainUnreadable(err)
		}
		p.planned[e.ID], p.linked = true, append(p.linked, m.links.Previous, m.links.PreviousHour)
		for _, o := range m.Objects {
			p.needed[maphash.String(p.seed, DataKey(o))] = struct{}{}
		}
	}
	return nil
}

// deleteManifests works in an order in which every listed snapshot can be restored after a crash.
func (p *prune) deleteManifests(ctx context.Context) error {
	if p.DryRun {
		return nil
	}
	for _, e := range p.plan.bases {
		if p.expired[e.ID] {
			continue
		}
		if err := putUnlessExists(ctx, p.from.Store, expiredPrefix+e.ID, []byte("This manifest is kept only as the base of later ones.\n")); err != nil {
			return err
		}
	}
	var differences, full, markers []string
	remains := maps.Clone(p.planned)
	for _, e := range p.plan.deleted {
		delete(remains, e.ID)
		if e.Base == "" {
			full = append(full, e.Key())
		} else {
			differences = append(differences, e.Key())
		}
	}
	for _, id := range slices.Sorted(maps.Keys(p.expired)) {
		if !remains[id] {
			markers = append(markers, expiredPrefix+id)
		}
	}
	for _, keys := range [][]string{differences, full, markers} {
		if err := deleteKeys(ctx, p.from.Store, keys); err != nil {
			return err
		}
	}
	return nil
}

func (p *prune) deleteObjects(ctx context.Context) error {
	p.announce("Looking for objects that no kept snapshot needs")
	var batch []string
	flush := func() error {
		keys := batch
		batch = nil
		if p.DryRun {
			return nil
		}
		return deleteKeys(ctx, p.from.Store, keys)
	}
	err := visitObjects(ctx, p.from.Store, DataPrefix, func(info objstore.Info) error {
		_, needed := p.needed[maphash.String(p.seed, info.Key)]
		_, known := originalKey(info.Key)
		switch {
		case needed:
		case !known:
			p.result.UnknownObjects++
		case !p.policy.isOld(info.Modified):
			p.result.RecentObjects++
		default:
			p.result.DeletedObjects++
			p.result.DeletedBytes += info.Size
			batch = append(batch, info.Key)
		}
		if len(batch) < pruneBatch {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

// abortUploads deletes the parts that killed rounds left, since they hold rows too.
func (p *prune) abortUploads(ctx context.Context) error {
	uploads, err := p.from.Store.ListUploads(ctx, DataPrefix)
	if err != nil {
		return err
	}
	for _, u := range uploads {
		if _, known := originalKey(u.Key); !known || !p.policy.isOld(u.Initiated) {
			continue
		}
		if !p.DryRun {
			if err := p.from.Store.Abort(ctx, u.Key, u.ID); err != nil {
				return err
			}
		}
		p.result.AbortedUploads++
	}
	return nil
}

func (p *prune) noteVersioning(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, objstore.DefaultCallTimeout)
	defer cancel()
	settings, err := p.from.Store.Driver().Settings(ctx)
	if err != nil {
		return
	}
	if settings.SoftDelete > 0 {
		p.result.Notes = append(p.result.Notes, "The bucket has soft delete enabled, so deleted objects remain until its period ends.")
	}
	if settings.Versioning != "" {
		p.result.Notes = append(p.result.Notes, "The bucket is versioned, so deleted objects remain until a lifecycle rule expires their old versions.")
	}
}

func deleteKeys(ctx context.Context, store *objstore.Store, keys []string) error {
	results, err := store.Delete(ctx, keys)
	for _, result := range results {
		if result.Err != nil {
			return fmt.Errorf("delete from %s: %w", store.Name(), result.Err)
		}
	}
	return err
}

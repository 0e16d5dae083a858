package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// maxOwnerBytes bounds the object that names the deployment.
const maxOwnerBytes = 1 << 10

func checkOutsideSource(source objstore.Classes, to *objstore.Store) error {
	for _, set := range source {
		for _, store := range set {
			if store == to || isBelow(to.Name(), store.Name()) {
				return fmt.Errorf("%w: %s is inside the source %s, and would be lost with it; choose another --to", ErrWrongDestination, to.Name(), store.Name())
			}
		}
	}
	return nil
}

// open loads the newest readable snapshot, unless the runner still knows the destination.
func (r *Runner) open(ctx context.Context) error {
	if r.knowsDestination(ctx) {
		return nil
	}
	r.listed, r.base, r.owner = false, nil, segment.UUID{}
	reader := &Destination{Store: r.opts.To} // its cache is not kept
	entries, err := reader.Entries(ctx)
	if err != nil {
		return err
	}
	newest := &Manifest{}
	for _, e := range slices.Backward(entries) {
		m, err := reader.Load(ctx, e)
		if err == nil {
			newest = m
			break
		}
		if !errors.Is(err, ErrDamaged) {
			return err
		}
		r.opts.Log.WarnContext(ctx, "skipping a damaged snapshot", "error", err)
	}
	r.setNewest(newest)
	if err := r.checkLifecycle(ctx); err != nil {
		return err
	}
	r.opened = true
	return nil
}

// knowsDestination reports whether the last round's copies and full manifest can be relied on. A prune keeps them for two hours.
func (r *Runner) knowsDestination(ctx context.Context) bool {
	if !r.opened || r.base == nil {
		return false
	}
	now := r.opts.Now()
	if now.Sub(r.newest.Began) >= MaxRound || now.Sub(r.base.Began) >= fullEvery {
		return false
	}
	_, err := r.to.Summary(ctx, r.base.Entry())
	return err == nil
}

// Admit refuses a source that does not continue the newest snapshot.
func (k keeper) Admit(ctx context.Context, s *snapshot.Snapshot) error {
	was, source := k.newest, s.Buckets[0].Name
	if was.ID != "" && was.Deployment != s.Deployment {
		return k.otherDeployment(was.Deployment, s)
	}
	if s.Generation < was.Generation || !s.Witness.Includes(was.Witness) {
		return fmt.Errorf("%w: the witness of %s does not continue that of snapshot %s, so the bucket is an old copy or has lost objects; check --store, or use a new --to",
			ErrSourceRefused, source, was.ID)
	}
	for _, bucket := range was.Buckets {
		if _, err := k.opts.Source.Set(bucket.Class); err != nil {
			return fmt.Errorf("%w: snapshot %s has more classes: %w", ErrSourceRefused, was.ID, err)
		}
	}
	if k.owner == s.Deployment {
		return nil
	}
	if err := k.claim(ctx, s); err != nil {
		return err
	}
	k.owner = s.Deployment
	return nil
}

func (r *Runner) otherDeployment(owner segment.UUID, s *snapshot.Snapshot) error {
	return fmt.Errorf("%w: %s is the backup of deployment %s, but %s holds deployment %s; check --store, or use a new --to",
		ErrWrongDestination, r.opts.To.Name(), owner, s.Buckets[0].Name, s.Deployment)
}

// claim reserves the destination, so that two deployments cannot start a backup in it at once.
func (r *Runner) claim(ctx context.Context, s *snapshot.Snapshot) error {
	to := r.opts.To
	body, _, err := to.ReadAll(ctx, ownerKey, maxOwnerBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		body, err = r.createOwner(ctx, s.Deployment)
	}
	if err != nil && !errors.Is(err, objstore.ErrCorrupt) {
		return fmt.Errorf("start a backup in %s: %w", to.Name(), err)
	}
	if r.newest.ID != "" {
		return nil // Admit has compared the manifest, which has a checksum
	}
	owner, err := uuid.Parse(strings.TrimSpace(string(body)))
	if err != nil {
		return fmt.Errorf("%w: %s in %s is not a deployment ID; pass a new folder as --to", ErrWrongDestination, ownerKey, to.Name())
	}
	if owner != s.Deployment {
		return r.otherDeployment(owner, s)
	}
	return nil
}

// createOwner returns the stored object, which another process may have created first.
func (r *Runner) createOwner(ctx context.Context, deployment segment.UUID) ([]byte, error) {
	to := r.opts.To
	refusal := r.checkUnused(ctx)
	if refusal == nil {
		_, err := to.PutOnce(ctx, ownerKey, []byte(deployment.String()+"\n"), nil)
		if err != nil && !errors.Is(err, objstore.ErrExists) {
			return nil, err
		}
	}
	body, _, err := to.ReadAll(ctx, ownerKey, maxOwnerBytes)
	if err != nil && refusal != nil {
		return nil, refusal
	}
	return body, err
}

func (r *Runner) checkUnused(ctx context.Context) error {
	if r.newest.ID != "" {
		return nil
	}
	for info, err := range r.opts.To.List(ctx, "", "") {
		if err != nil {
			return err
		}
		if !strings.HasPrefix(info.Key, segment.DoctorPrefix) {
			return fmt.Errorf("%w: it holds other objects, such as %.80q; pass an empty prefix as --to", ErrWrongDestination, info.Key)
		}
	}
	return nil
}

// checkNotEmptied refuses a source that has lost all records of a kind, which a deployment never does by itself.
func (r *Runner) checkNotEmptied(s *snapshot.Snapshot) error {
	for _, kind := range []segment.KeyKind{segment.KeyJournal, segment.KeyTopology} {
		ofKind := func(o snapshot.Object) bool { return o.Parsed().Kind == kind }
		if !slices.ContainsFunc(s.Objects, ofKind) && slices.ContainsFunc(r.newest.Objects, ofKind) {
			return fmt.Errorf("%w: %s has lost its %s records since snapshot %s; run strandline fsck", ErrSourceRefused, s.Buckets[0].Name, kind, r.newest.ID)
		}
	}
	return nil
}

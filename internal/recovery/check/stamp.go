package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// The refusals of a start.
var (
	// ErrNotMine: this bucket and this catalog do not belong together.
	ErrNotMine = errors.New("bucket and catalog do not belong together")
	// ErrNoDeployment: nothing was ever started here.
	ErrNoDeployment = errors.New("no deployment here")
)

// UnstampedError is ErrNotMine of a bucket without a stamp: the wrong one, or one whose
// founder is between its two steps (the catalog's row comes first, 03 §0).
type UnstampedError struct{ Store string }

func (e *UnstampedError) Error() string { return e.Unwrap().Error() }

func (e *UnstampedError) Unwrap() error {
	return advice.Errorf("%w: %s has no deployment ID object; is this the right %s?", ErrNotMine, e.Store, advice.Store)
}

// maxRecord bounds the small records of the bucket.
const maxRecord = 1 << 20

// Verify proves that every bucket belongs to this catalog and changes nothing.
func Verify(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) error {
	settings, err := cat.Settings(ctx)
	if errors.Is(err, catalog.ErrNotFound) {
		return advice.Errorf("%w: the catalog is empty; %s; if the catalog is lost, see docs/recovery.md", ErrNoDeployment, advice.Create("strandline up"))
	}
	if err != nil {
		return err
	}
	err = eachBucket(classes, func(class string, store *objstore.Store) error {
		return verifyStamp(ctx, cat, store, settings.Deployment, class)
	})
	if err != nil {
		return err
	}
	return ordered(ctx, cat, classes)
}

func verifyStamp(ctx context.Context, cat catalog.Catalog, store *objstore.Store, deployment segment.UUID, class string) error {
	stamp, found, err := readStamp(ctx, store)
	if err != nil {
		return err
	}
	if !found {
		return &UnstampedError{store.Name()}
	}
	if err := compare(deployment, class, stamp, store.Name()); err != nil {
		return err
	}
	return checkGeneration(ctx, cat, stamp, store.Name())
}

// checkGeneration refuses a bucket during a rebuild, and a catalog that a rebuild replaced.
func checkGeneration(ctx context.Context, cat catalog.Catalog, stamp segment.Stamp, where string) error {
	if stamp.Rebuilding != "" {
		return witness.Rebuilding(where)
	}
	if stamp.Generation == 0 {
		return nil
	}
	generation, err := catalog.Generation(ctx, cat)
	if err != nil || generation >= stamp.Generation {
		return err
	}
	return advice.Errorf("%w: this catalog is of generation %d, but %s is of generation %d; point %s at the rebuilt catalog, or run strandline rebuild",
		catalog.ErrRolledBack, generation, where, stamp.Generation, advice.Catalog)
}

// Ensure is Verify for whoever may found a deployment: on a first start the
// catalog's row comes first, then the stamps, so a crash in between leaves a
// catalog whose id the stamps then take. Two processes may found at once: both go
// by the row and the stamps that stand.
func Ensure(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (segment.UUID, error) {
	settings, err := cat.Settings(ctx)
	if errors.Is(err, catalog.ErrNotFound) {
		settings, err = found(ctx, cat, classes)
		// crash here: the row stands, the next start stamps the buckets
	}
	if err != nil {
		return segment.UUID{}, err
	}
	err = eachBucket(classes, func(class string, store *objstore.Store) error {
		return ensureStamp(ctx, cat, store, segment.Stamp{Deployment: settings.Deployment, Class: segment.Class(class)})
	})
	if err == nil {
		err = ordered(ctx, cat, classes)
	}
	return settings.Deployment, err
}

// found makes the catalog's row, unless a bucket is in use already.
func found(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (catalog.Settings, error) {
	refused := refuseUsed(ctx, classes, "the catalog is empty, but the bucket is in use")
	if refused == nil {
		return cat.Init(ctx, uuid.New())
	}
	// Another process may have founded the deployment since the look at the catalog,
	// and what was listed may be its stamp.
	settings, err := cat.Settings(ctx)
	if errors.Is(err, catalog.ErrNotFound) {
		return settings, refused
	}
	return settings, err
}

func ensureStamp(ctx context.Context, cat catalog.Catalog, store *objstore.Store, want segment.Stamp) error {
	have, found, err := readStamp(ctx, store)
	if err != nil {
		return err
	}
	if !found {
		if have, err = stampBucket(ctx, cat, store, want); err != nil {
			return err
		}
	}
	if err := compare(want.Deployment, string(want.Class), have, store.Name()); err != nil {
		return err
	}
	return checkGeneration(ctx, cat, have, store.Name())
}

// stampBucket puts a bucket's stamp and returns the one that stands.
func stampBucket(ctx context.Context, cat catalog.Catalog, store *objstore.Store, want segment.Stamp) (segment.Stamp, error) {
	refused := refuseUsed(ctx, objstore.Classes{string(want.Class): {store}}, "it has no deployment ID object, but holds objects")
	if refused == nil {
		refused = refuseEmptied(ctx, cat, want.Class, store.Name())
	}
	if refused != nil {
		// Another process of this deployment may have stamped it meanwhile.
		if have, found, err := readStamp(ctx, store); err == nil && found {
			return have, nil
		}
		return segment.Stamp{}, refused
	}
	body, err := segment.EncodeStamp(want)
	if err != nil {
		return segment.Stamp{}, err
	}
	_, err = store.PutOnce(ctx, segment.StampKey(), body, nil)
	if err == nil {
		return want, nil
	}
	if !errors.Is(err, objstore.ErrExists) {
		return segment.Stamp{}, fmt.Errorf("write the deployment ID object to %s: %w", store.Name(), err)
	}
	have, found, err := readStamp(ctx, store) // of another process of ours, or of another deployment
	if err == nil && !found {
		err = fmt.Errorf("%w: the deployment ID object of %s is reported as both present and missing; check the bucket", objstore.ErrConflict, store.Name())
	}
	return have, err
}

// refuseEmptied: a bucket without a stamp cannot be the one that the catalog's rows
// went to. It was emptied, or it is another.
func refuseEmptied(ctx context.Context, cat catalog.Catalog, class segment.Class, name string) error {
	topologies, err := cat.Topologies(ctx)
	if err != nil {
		return err
	}
	ofClass := map[segment.Epoch]bool{}
	for i := range topologies {
		ofClass[topologies[i].Epoch] = topologies[i].Class == class
	}
	rows, err := cat.Chains(ctx)
	if err != nil {
		return err
	}
	for i := range rows {
		// Slots go to their epoch's class, whatever is settled to the standard one.
		if rows[i].AbsorbedEnd > 1 && (ofClass[rows[i].Epoch] || class == segment.ClassStandard) {
			return advice.Errorf("%w: %s is empty, but the catalog has rows in class %s; is this the right %s?", ErrNotMine, name, class, advice.Store)
		}
	}
	return nil
}

func readStamp(ctx context.Context, store *objstore.Store) (stamp segment.Stamp, found bool, err error) {
	stamp, _, found, err = Stamp(ctx, store)
	return stamp, found, err
}

// Stamp reads a bucket's stamp and, by the store's clock, when it was put. found is false
// if there is none.
func Stamp(ctx context.Context, store *objstore.Store) (stamp segment.Stamp, put time.Time, found bool, err error) {
	info, err := readRecord(ctx, store, segment.StampKey(), func(body []byte) (err error) {
		stamp, err = segment.DecodeStamp(body)
		return err
	})
	if errors.Is(err, objstore.ErrNotFound) {
		return segment.Stamp{}, time.Time{}, false, nil
	}
	if err != nil {
		return segment.Stamp{}, time.Time{}, false, fmt.Errorf("the deployment ID object of %s: %w", store.Name(), err)
	}
	return stamp, info.Modified, true, nil
}

// readRecord reads a small record whole. Bytes that do not decode are read once more: a bit
// that flipped on the way is no verdict about the object.
func readRecord(ctx context.Context, store *objstore.Store, key string, decode func([]byte) error) (objstore.Info, error) {
	for look := 1; ; look++ {
		body, info, err := store.ReadAll(ctx, key, maxRecord)
		if err != nil {
			return info, err
		}
		if err = decode(body); err == nil || look == 2 {
			return info, err
		}
	}
}

// compare is the pure half: does a stamp fit the catalog and the class?
func compare(deployment segment.UUID, class string, stamp segment.Stamp, where string) error {
	switch {
	case stamp.Deployment != deployment:
		return advice.Errorf("%w: %s belongs to deployment %s, but the catalog to %s; check %s and %s", ErrNotMine, where, stamp.Deployment, deployment, advice.Store, advice.Catalog)
	case string(stamp.Class) != class:
		return advice.Errorf("%w: %s serves class %q, but is given as %q; check %s", ErrNotMine, where, stamp.Class, class, advice.Store)
	}
	return nil
}

// refuseUsed fails if any bucket holds a key already. Those of a doctor are no use: it looks
// at buckets before they are founded, and another start's may be at work.
func refuseUsed(ctx context.Context, classes objstore.Classes, why string) error {
	return eachBucket(classes, func(_ string, store *objstore.Store) error {
		for info, err := range relayobject.Skip(store.List(ctx, "", "")) {
			if err != nil {
				return fmt.Errorf("list %s: %w", store.Name(), err)
			}
			if strings.HasPrefix(info.Key, segment.DoctorPrefix) {
				continue
			}
			return fmt.Errorf("%w: %s: %s (first key %s); use the catalog that belongs to it, or an empty prefix; if that catalog is lost, run strandline rebuild", ErrNotMine, store.Name(), why, info.Key)
		}
		return nil
	})
}

func eachBucket(classes objstore.Classes, do func(class string, store *objstore.Store) error) error {
	names := make([]string, 0, len(classes))
	for class := range classes {
		names = append(names, class)
	}
	slices.Sort(names)
	for _, class := range names {
		for _, store := range classes[class] {
			if err := do(class, store); err != nil {
				return err
			}
		}
	}
	return nil
}

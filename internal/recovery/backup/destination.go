package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// DataPrefix holds the copies of the source's objects.
	DataPrefix = "data/"
	// SnapshotsPrefix holds the manifests.
	SnapshotsPrefix = "snapshots/"
	// ownerKey names the deployment that a destination belongs to.
	ownerKey = "strandline-backup"

	// MaxRound bounds the time from the start of a snapshot to its manifest. A prune relies on it instead of a lock.
	MaxRound = time.Hour
)

var (
	// ErrNoBackup means that no backup was ever started in a store.
	ErrNoBackup = errors.New("no backup here")
	// ErrWrongDestination means that a store holds something other than a backup of this deployment.
	ErrWrongDestination = errors.New("wrong destination")
	// ErrDamaged means that a manifest or a copy is corrupt or missing.
	ErrDamaged = errors.New("the backup is damaged")
	// ErrSourceRefused means that the source was emptied, replaced or rolled back.
	ErrSourceRefused = errors.New("the source cannot be backed up")
)

// DataKey is the key of an object's copy. Replicas with the same ETag share one copy.
func DataKey(o snapshot.Object) string {
	sum := sha256.Sum256([]byte(o.ETag))
	return fmt.Sprintf("%s%s.%x", DataPrefix, o.Key, sum[:8])
}

// Destination is a store that holds a backup. It is safe for concurrent use.
type Destination struct {
	Store *objstore.Store
	base  atomic.Pointer[Manifest] // the full manifest that Load last needed
}

// Open checks that a store holds a backup. It writes nothing.
func Open(ctx context.Context, store *objstore.Store) (*Destination, error) {
	d := &Destination{Store: store}
	_, err := store.Head(ctx, ownerKey)
	if err == nil {
		return d, nil
	}
	if !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, objstore.ErrCorrupt) {
		return nil, fmt.Errorf("open the backup %s: %w", store.Name(), err)
	}
	entries, err := d.Entries(ctx)
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, fmt.Errorf("%w: %s has no snapshots; pass the URL that backup run has as --to", ErrNoBackup, store.Name())
	}
	return d, nil
}

// Entries lists the manifests, oldest first.
func (d *Destination) Entries(ctx context.Context) ([]Entry, error) {
	var entries []Entry
	for info, err := range d.Store.List(ctx, SnapshotsPrefix, "") {
		if err != nil {
			return nil, fmt.Errorf("list the snapshots in %s: %w", d.Store.Name(), err)
		}
		if e, ok := parseEntry(info.Key); ok {
			entries = append(entries, e.storedAt(info.Modified))
		}
	}
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.ID, b.ID) })
	return entries, nil
}

// Load reads a manifest, and the full one that it needs. If either is corrupt or missing, the error is ErrDamaged.
func (d *Destination) Load(ctx context.Context, e Entry) (m *Manifest, _ error) {
	base, err := d.baseObjects(ctx, e)
	if err != nil {
		return nil, err
	}
	err = d.readManifest(ctx, e, func(body []byte) (err error) {
		m, err = decodeManifest(body, base)
		if err != nil {
			return err
		}
		return e.checkIdentity(m.ID, m.Base)
	})
	if err != nil {
		return nil, err
	}
	return m, nil
}

func (d *Destination) baseObjects(ctx context.Context, e Entry) ([]snapshot.Object, error) {
	if e.Base == "" {
		return nil, nil
	}
	if cached := d.base.Load(); cached != nil && cached.ID == e.Base {
		return cached.Objects, nil
	}
	base, err := d.Load(ctx, Entry{ID: e.Base})
	if err != nil {
		return nil, fmt.Errorf("read the full manifest of snapshot %s: %w", e.ID, err)
	}
	d.base.Store(base)
	return base.Objects, nil
}

// Summary describes a manifest without reading its base.
func (d *Destination) Summary(ctx context.Context, e Entry) (Summary, error) {
	h, err := d.header(ctx, e)
	return h.Summary, err
}

func (d *Destination) header(ctx context.Context, e Entry) (h manifestHeader, _ error) {
	err := d.readManifest(ctx, e, func(body []byte) error {
		decoded, _, err := decodeHeader(body)
		if err != nil {
			return err
		}
		h = *decoded
		return e.checkIdentity(h.ID, h.Base)
	})
	return h, err
}

func (e Entry) checkIdentity(id, base string) error {
	if id != e.ID || base != e.Base {
		return fmt.Errorf("it holds the snapshot %.80q", id)
	}
	return nil
}

// readManifest reports damage only if a second read confirms it.
func (d *Destination) readManifest(ctx context.Context, e Entry, decode func([]byte) error) error {
	var damage error
	for range 2 {
		body, _, err := d.Store.ReadAll(ctx, e.Key(), maxManifestBytes)
		if errors.Is(err, objstore.ErrCorrupt) {
			damage = objstore.ErrCorrupt // without the driver's advice, which is for a deployment's bucket
			continue
		}
		if errors.Is(err, objstore.ErrNotFound) {
			damage = err
			continue
		}
		if err != nil {
			return fmt.Errorf("read a manifest in %s: %w", d.Store.Name(), err)
		}
		damage = decode(body)
		if damage == nil {
			return nil
		}
		if errors.Is(damage, segment.ErrVersion) {
			return fmt.Errorf("%w: %s in %s was written by a newer strandline; use that version", damage, e.Key(), d.Store.Name())
		}
	}
	return fmt.Errorf("%w: %s in %s: %w; use another snapshot", ErrDamaged, e.Key(), d.Store.Name(), damage)
}

// Save stores a manifest as its differences from base, or in full if base is nil. It sets m.Base.
func (d *Destination) Save(ctx context.Context, m, base *Manifest) error {
	if base == nil {
		base = &Manifest{}
	}
	m.Base = base.ID
	body, err := encodeManifest(m, base.Objects)
	if err != nil {
		return fmt.Errorf("encode the manifest %s: %w", m.ID, err)
	}
	if _, err := d.Store.PutOnce(ctx, m.Entry().Key(), body, nil); err != nil {
		return fmt.Errorf("write a manifest to %s: %w", d.Store.Name(), err)
	}
	return nil
}

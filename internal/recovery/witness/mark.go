package witness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// Key is the witness object in the first bucket of the standard class.
	Key = "meta/witness"
	// StateKey is the catalog's record of the mark.
	StateKey = statetable.Witness

	markFormat   = `{"version":1,"generation":%d,"count":%d,"nonce":%q,`
	maxMarkBytes = 1 << 10
	// maxRounds bounds retries after lost responses. Contention alone needs about five.
	maxRounds = 16
)

// Mark identifies a point in the catalog's history. The zero value precedes all others.
type Mark struct {
	Generation uint32
	Count      uint64
	Nonce      string
}

func (m Mark) after(o Mark) bool {
	return cmp.Or(cmp.Compare(m.Generation, o.Generation), cmp.Compare(m.Count, o.Count)) > 0
}

// Includes reports whether a catalog at m has every commit up to the published mark.
func (m Mark) Includes(published Mark) bool { return m == published || m.after(published) }

func (m Mark) encode() []byte {
	b := fmt.Appendf(nil, markFormat, m.Generation, m.Count, m.Nonce)
	return fmt.Appendf(b, "\"crc\":\"%08x\"}\n", crc32.ChecksumIEEE(b))
}

// guardKey names a second record that exists while m is the catalog's mark. Versions repeat after
// a restore, so a compare-and-set on StateKey alone could replace a mark of another history.
func (m Mark) guardKey() string { return StateKey + "@" + m.Nonce }

func (m Mark) changes(expect int64) []catalog.StateChange {
	return []catalog.StateChange{{Key: StateKey, Value: m.encode(), Expect: expect}, {Key: m.guardKey(), Expect: catalog.AnyVersion}}
}

// Decode parses the witness object or the catalog's record.
func Decode(b []byte) (Mark, error) {
	var m Mark
	if _, err := fmt.Sscanf(string(b), markFormat, &m.Generation, &m.Count, &m.Nonce); err != nil || string(m.encode()) != string(b) {
		return Mark{}, fmt.Errorf("%w: not a valid witness record", segment.ErrCorrupt)
	}
	return m, nil
}

// Stale returns the error for a catalog that has lost commits, given the evidence.
func Stale(format string, args ...any) error {
	return fmt.Errorf("%w: %s; stop all processes and run `strandline rebuild` (see docs/recovery.md)", catalog.ErrRolledBack, fmt.Sprintf(format, args...))
}

// Rebuilding returns the error for a bucket whose rebuild has not finished. It matches
// catalog.ErrRolledBack, because no catalog is current until then.
func Rebuilding(bucket string) error { return rebuildingError(bucket) }

type rebuildingError string

func (e rebuildingError) Error() string {
	return fmt.Sprintf("a rebuild from %s has not finished; wait for it, or run strandline rebuild again", string(e))
}

func (rebuildingError) Unwrap() error { return catalog.ErrRolledBack }

// IsStale reports whether err is a verdict against the catalog, as opposed to a failed check.
func IsStale(err error) bool {
	return errors.Is(err, catalog.ErrRolledBack) && !errors.As(err, new(*UnregisteredError))
}

// compare requires that published was read before committed.
func compare(published, committed Mark) error {
	switch {
	case committed.Includes(published):
		return nil
	case published.Generation > committed.Generation:
		return Stale("it predates the last rebuild (generation %d, the bucket has %d), so check --catalog first", committed.Generation, published.Generation)
	}
	return Stale("it lacks changes that the bucket records (witness %d, the catalog is at %d)", published.Count, committed.Count)
}

// object is one version of the witness object. The zero value means that there is none.
type object struct {
	Mark
	etag     string    // of the object that the next mark replaces; empty if that is missing or unknown
	modified time.Time // by the store's clock; zero if it did not say
}

func home(classes objstore.Classes) (*objstore.Store, error) {
	set, err := classes.Set(string(segment.ClassStandard))
	if err != nil {
		return nil, err
	}
	return set.First(), nil
}

// readKey returns the object's own ETag, even if it is corrupt.
func readKey(ctx context.Context, store *objstore.Store, key string) (object, error) {
	for retried := false; ; retried = true {
		body, info, err := store.ReadAll(ctx, key, maxMarkBytes)
		if errors.Is(err, objstore.ErrNotFound) {
			return object{}, nil
		}
		if err != nil {
			return object{}, fmt.Errorf("read the witness: %w", err)
		}
		m, err := Decode(body)
		if err == nil {
			return object{m, info.ETag, info.Modified}, nil
		}
		if retried {
			remove := "the object"
			if key != Key { // otherwise the bucket would look like an outdated copy
				remove += " and " + Key
			}
			return object{etag: info.ETag}, fmt.Errorf("%s in %s: %w; delete %s if the catalog is current, otherwise run `strandline rebuild`", key, store.Name(), err, remove)
		}
	}
}

func lostRace(err error) bool {
	return errors.Is(err, objstore.ErrPrecondition) || errors.Is(err, objstore.ErrExists) || errors.Is(err, objstore.ErrConflict)
}

// Read returns the bucket's mark.
func Read(ctx context.Context, classes objstore.Classes) (Mark, error) {
	store, err := home(classes)
	if err != nil {
		return Mark{}, err
	}
	o, err := readObject(ctx, store)
	return o.Mark, err
}

// Revoke makes every existing catalog stale, and returns the mark that its replacement must
// Adopt. It also replaces a corrupt witness object.
func Revoke(ctx context.Context, classes objstore.Classes, generation uint32) (Mark, error) {
	store, err := home(classes)
	if err != nil {
		return Mark{}, err
	}
	for round := 1; ; round++ {
		o, err := readObject(ctx, store)
		key := o.successorKey()
		if errors.Is(err, objstore.ErrCorrupt) {
			err = DeleteUnreadable(ctx, store, key)
		}
		if err != nil && o.etag == "" {
			return Mark{}, err
		}
		m := o.next(Entry{})
		m.Generation = max(m.Generation, generation)
		if _, err = store.PutIfMatch(ctx, key, m.encode(), o.etag); err == nil {
			if key == Key {
				return m, nil
			}
			continue // that ended a rotation; every check reads Key, even if another object is lost
		}
		if !lostRace(err) || round >= maxRounds {
			return Mark{}, fmt.Errorf("write the witness: %w", err)
		}
	}
}

// DeleteUnreadable deletes a record if the store reports it as corrupt. Such a file in a directory
// bucket has no ETag, so a conditional write cannot replace it.
func DeleteUnreadable(ctx context.Context, store *objstore.Store, key string) error {
	switch _, err := store.Head(ctx, key); {
	case errors.Is(err, objstore.ErrNotFound):
		return nil
	case !errors.Is(err, objstore.ErrCorrupt):
		return err
	}
	results, err := store.Delete(ctx, []string{key})
	if err != nil {
		return err
	}
	return results[0].Err
}

// Adopt records a published mark in a rebuilt catalog.
func Adopt(ctx context.Context, cat catalog.Catalog, m Mark) error {
	_, err := cat.UpdateState(ctx, m.changes(catalog.AnyVersion)...)
	return err
}

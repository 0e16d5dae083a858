package journal

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// NumberKey is the state record whose version numbers the entries.
const NumberKey = statetable.Journal + "number"

// Journal writes the entries of one catalog. It is safe for concurrent use, also by several
// processes. It writes nothing for a catalog without a state store.
type Journal struct {
	cat     catalog.Catalog
	store   *objstore.Store // nil without a standard class
	classes objstore.Classes
	witness *witness.Witness
	ordered atomic.Bool // see ensureOrder
	prefix  topic.PrefixCache

	lastOffsets atomic.Pointer[storedOffsets] // of the last incremental cut

	eventMu   sync.Mutex
	lastEvent time.Time // see EventTime
}

// New returns the journal of a catalog.
func New(cat catalog.Catalog, classes objstore.Classes) *Journal {
	j := &Journal{cat: cat, classes: classes, witness: witness.MonitorOf(cat, classes).Witness}
	if set := classes[string(segment.ClassStandard)]; len(set) > 0 {
		j.store = set.First()
	}
	return j
}

// write writes one entry.
func (j *Journal) write(ctx context.Context, checkpoint bool, fill func(*entry) error) error {
	generation, err := catalog.Generation(ctx, j.cat)
	if err != nil || j.store == nil {
		return err
	}
	if err := j.ensureOrder(ctx); err != nil {
		return err
	}
	taken, err := j.cat.UpdateState(ctx, catalog.StateChange{Key: NumberKey, Expect: catalog.AnyVersion})
	if err != nil {
		return err
	}
	if err := j.witness.Advance(ctx); err != nil {
		return err
	}
	n := uint64(taken[0].Version)
	if last, err := lastNumber(ctx, j.cat); err != nil {
		return err
	} else if last < n {
		return ErrUndone
	}
	e := &entry{cat: witness.RegisteredOnly(j.cat), id: witness.Entry{Generation: generation, Number: n}, put: func(part uint32, r *Record) error {
		check := j.witness.Check
		if part == 0 {
			check = j.witness.Recheck // the bucket's mark was seen a moment ago
		}
		if err := check(ctx); err != nil {
			return err
		}
		return j.put(ctx, segment.JournalKey(generation, n, part), r)
	}}
	if err := fill(e); err != nil {
		return err
	}
	part := e.parts
	if checkpoint {
		part = CheckpointPart
	}
	return e.finish(part)
}

// ErrUndone means that a change was no longer in effect when its entry was written. There is no entry.
var ErrUndone = fmt.Errorf("%w: a failover or another request undid the change", catalog.ErrAmbiguous)

func (j *Journal) put(ctx context.Context, key string, r *Record) error {
	body, err := Encode(r)
	if err != nil {
		return err
	}
	_, err = j.store.PutOnce(ctx, key, body, nil)
	return err
}

// HasEntries reports whether the catalog has ever begun an entry.
func HasEntries(ctx context.Context, cat catalog.Catalog) (bool, error) {
	last, err := lastNumber(ctx, cat)
	return last > 0, err
}

func lastNumber(ctx context.Context, state catalog.StateStore) (uint64, error) {
	r, err := state.GetState(ctx, NumberKey)
	if errors.Is(err, catalog.ErrNotFound) {
		return 0, nil
	}
	return uint64(r.Version), err
}

// exportPart is the first part number of an export, above those of any entry.
const exportPart = 1 << 31

// Export reads a catalog into encoded records, by key, and changes nothing. If the catalog is
// current, they rank after its last entry. Otherwise they rank first in its generation, because
// a stale catalog may have taken entry numbers a second time.
func Export(ctx context.Context, cat catalog.Catalog, current bool) (map[string][]byte, error) {
	generation, err := catalog.Generation(ctx, cat)
	if err != nil {
		return nil, err
	}
	n, err := lastNumber(ctx, cat)
	if err != nil {
		return nil, err
	}
	if generation > 0 && n == 0 {
		return nil, errors.New("it was left by an interrupted rebuild")
	}
	if !current {
		n = 0
	}
	records := map[string][]byte{}
	e := &entry{cat: cat, put: func(part uint32, r *Record) (err error) {
		records[segment.JournalKey(generation, n, exportPart+part)], err = Encode(r)
		return err
	}}
	if err := e.addEverything(ctx); err != nil {
		return nil, err
	}
	if _, err := e.addFullCut(ctx); err != nil {
		return nil, err
	}
	return records, e.finish(e.parts)
}

// IsExport reports whether a record comes from Export.
func IsExport(k segment.Key) bool { return k.ID >= exportPart && k.ID != CheckpointPart }

// Rank orders the entries of one generation. The records of an entry have the same rank.
func Rank(k segment.Key) uint64 {
	if IsExport(k) {
		return 2*k.N + 1
	}
	return 2 * k.N
}

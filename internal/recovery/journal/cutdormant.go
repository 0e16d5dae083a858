package journal

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// A copy of offsets becomes dormant once two stored cuts have it. Incremental cuts do not read it,
// so a commit pays only for recent changes, and the loss of one entry does no harm.

const (
	// sinceKey holds, in decimal, the Serial of a cut since which no dormant copy has changed. It sorts last.
	sinceKey = txn.CutKeys + "since"
	// movesPerWrite is small, because a commit to any of the records makes the write fail.
	movesPerWrite = 200
	moveTries     = 3
)

// storedOffsets identifies the copies that a stored cut has.
type storedOffsets struct {
	session  catalog.Session // versions can repeat in another
	serial   uint64
	versions map[string]int64 // by commit key
}

func decodeSince(r catalog.StateRecord) (uint64, error) {
	if r.Version == 0 {
		return 0, nil
	}
	serial, err := strconv.ParseUint(string(r.Value), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: state record %q; upgrade this process, or rebuild the catalog", txn.ErrUnreadable, r.Key)
	}
	return serial, nil
}

// cutsIncrementally reports whether commits wait for cuts.
// With mirroring no commit waits, and a rebuild may have to choose a cut whose predecessors are deleted.
func (j *Journal) cutsIncrementally() bool { return j.cat.Mirror().Known() != mirrortable.Enabled }

// moveIdleOffsets follows a stored cut. It makes the copies dormant that this process's previous cut had too.
func (j *Journal) moveIdleOffsets(ctx context.Context, now *storedOffsets) error {
	was := j.lastOffsets.Swap(now)
	if was == nil || was.session != now.session {
		return nil
	}
	idle := slices.DeleteFunc(slices.Sorted(maps.Keys(now.versions)), func(key string) bool { return now.versions[key] != was.versions[key] })
	for keys := range slices.Chunk(idle, movesPerWrite) {
		err := statetable.RetryPolicy{Attempts: moveTries}.Run(ctx, func() error {
			return was.makeDormant(ctx, j.cat, keys)
		})
		if err != nil && !errors.Is(err, catalog.ErrConflict) {
			return err
		}
	}
	return nil
}

// makeDormant moves those of some copies that are still as the cut has them.
func (s *storedOffsets) makeDormant(ctx context.Context, state catalog.StateStore, commitKeys []string) error {
	keys := []string{sinceKey}
	for _, key := range commitKeys {
		keys = append(keys, txn.OffsetKey(key))
	}
	found, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return err
	}
	since, err := decodeSince(found[sinceKey])
	if err != nil {
		return err
	}
	changes := []catalog.StateChange{{Key: sinceKey, Value: strconv.AppendUint(nil, max(since, s.serial), 10), Expect: found[sinceKey].Version}}
	for _, key := range commitKeys {
		if r := found[txn.OffsetKey(key)]; r.Version == s.versions[key] {
			changes = append(changes,
				catalog.StateChange{Key: r.Key, Delete: true, Expect: r.Version},
				catalog.StateChange{Key: txn.DormantKey(key), Value: r.Value, Expect: catalog.AnyVersion},
			)
		}
	}
	if len(changes) > 1 {
		_, err = state.UpdateState(ctx, changes...)
	}
	return err
}

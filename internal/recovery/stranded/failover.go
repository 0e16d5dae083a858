package stranded

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// EventKind is the kind of the event that reports a Failover.
const EventKind = "stranded"

// Holder is a shard directory that may have acknowledged rows which are not in the bucket.
type Holder struct {
	Epoch   segment.Epoch `json:"epoch"`
	Shard   segment.Shard `json:"shard"`
	Writer  segment.UUID  `json:"writer"`
	Address string        `json:"address,omitempty"`
	Term    segment.Term  `json:"term"`
}

// Chain is the chain of the directory.
func (h Holder) Chain() segment.Chain { return segment.Chain{Epoch: h.Epoch, Shard: h.Shard} }

// Name is the writer's address, or its ID if it had none.
func (h Holder) Name() string { return cmp.Or(h.Address, h.Writer.String()) }

func key(family string, chain segment.Chain, writer segment.UUID) string {
	return family + chain.String() + "@" + writer.String()
}

// Mark is the change that a writer stores before its first local acknowledgement.
func (h Holder) Mark() catalog.StateChange {
	value, _ := json.Marshal(h) // no field can fail to encode
	return catalog.StateChange{Key: key(statetable.Local, h.Chain(), h.Writer), Value: value, Expect: catalog.AnyVersion}
}

// Unmark is the change that a writer stores once its local rows are published.
func (h Holder) Unmark() catalog.StateChange { return remove(statetable.Local, h.Chain(), h.Writer) }

func remove(family string, chain segment.Chain, writer segment.UUID) catalog.StateChange {
	return catalog.StateChange{Key: key(family, chain, writer), Expect: catalog.AnyVersion, Delete: true}
}

// Failover is a Holder that was replaced.
type Failover struct {
	Holder
	// LastSafe is the last seq that the writer published. Rows it acknowledged after that are missing.
	LastSafe segment.Seq `json:"last_safe_seq"`
	Time     time.Time   `json:"time"`
	// Mirrored means that the database restarted or failed over too, and may have lost mirrored rows.
	Mirrored bool `json:"mirrored,omitempty"`
}

// LastSafePos is LastSafe as a position.
func (f Failover) LastSafePos() segment.Pos { return segment.Pos{Epoch: f.Epoch, Seq: f.LastSafe} }

// Report records a Failover for each earlier Holder of the chain that owner now serves or has
// closed. It may be repeated after any error. marked reports whether owner has a mark itself.
func Report(ctx context.Context, cat catalog.Catalog, owner Holder) (marked bool, _ error) {
	marks, err := catalog.AllState(ctx, cat, statetable.Local+owner.Chain().String())
	if err != nil {
		return false, fmt.Errorf("list the writers with local rows: %w", err)
	}
	for _, mark := range marks {
		var h Holder
		if err := json.Unmarshal(mark.Value, &h); err != nil {
			return false, unreadable(mark.Key, err)
		}
		if h.Writer == owner.Writer {
			marked = true
		} else if h.Term < owner.Term {
			if err := report(ctx, cat, Failover{Holder: h}, catalog.StateChange{Key: mark.Key, Expect: mark.Version, Delete: true}); err != nil {
				return false, fmt.Errorf("record the failover from writer %s: %w", h.Name(), err)
			}
		}
	}
	return marked, nil
}

// ReportUnmarked records the Failover of a Holder that may have failed to store its mark, unless there is one.
func ReportUnmarked(ctx context.Context, cat catalog.Catalog, h Holder) error {
	_, err := cat.GetState(ctx, key(statetable.Stranded, h.Chain(), h.Writer))
	if errors.Is(err, catalog.ErrNotFound) {
		err = report(ctx, cat, Failover{Holder: h}, h.Unmark())
	}
	if err != nil {
		return fmt.Errorf("record the failover from writer %s: %w", h.Name(), err)
	}
	return nil
}

func report(ctx context.Context, cat catalog.Catalog, f Failover, unmark catalog.StateChange) error {
	h := f.Holder
	terms, err := cat.Terms(ctx, h.Chain())
	if err != nil {
		return err
	}
	for _, t := range terms {
		if t.Term <= h.Term || t.Owner == h.Writer {
			f.LastSafe = max(f.LastSafe, t.LastSeq)
		}
	}
	if f.Time, err = cat.Now(ctx); err != nil {
		return err
	}
	value, err := json.Marshal(f)
	if err != nil {
		return err
	}
	missing := fmt.Sprintf("rows it acknowledged with ack=local after position %s are missing from the log", f.LastSafePos())
	if f.Mirrored {
		missing = fmt.Sprintf("the database restarted or failed over, and if it lost commits, mirrored rows after position %s are missing from the log", f.LastSafePos())
	}
	// A crash after the event repeats it.
	err = cat.Audit(ctx, EventKind, h.Chain().String(), fmt.Sprintf(
		"writer %s was replaced on shard %d; %s: restart it on its disk, then run strandline salvage", h.Name(), h.Shard, missing))
	if err != nil {
		return err
	}
	record := catalog.StateChange{Key: key(statetable.Stranded, h.Chain(), h.Writer), Value: value, Expect: catalog.AnyVersion}
	if _, err = cat.UpdateState(ctx, unmark, record); errors.Is(err, catalog.ErrConflict) {
		return nil // the disk has returned, or another owner was first
	}
	return err
}

// List returns the unresolved failovers, ordered by chain.
func List(ctx context.Context, state catalog.StateStore) ([]Failover, error) {
	records, err := catalog.AllState(ctx, state, statetable.Stranded)
	if err != nil {
		return nil, fmt.Errorf("list the failovers: %w", err)
	}
	out := make([]Failover, len(records))
	for i, r := range records {
		if err := json.Unmarshal(r.Value, &out[i]); err != nil {
			return nil, unreadable(r.Key, err)
		}
	}
	return out, nil
}

// Suspected reports whether a shard directory has a Holder's mark or an unresolved Failover.
func Suspected(ctx context.Context, state catalog.StateStore, chain segment.Chain, writer segment.UUID) (bool, error) {
	// A mark turns into a failover, so this order misses neither.
	for _, family := range []string{statetable.Local, statetable.Stranded} {
		if _, err := state.GetState(ctx, key(family, chain, writer)); !errors.Is(err, catalog.ErrNotFound) {
			return true, err
		}
	}
	return false, nil
}

// Resolve deletes the records of a shard directory, if there are any.
func Resolve(ctx context.Context, state catalog.StateStore, chain segment.Chain, writer segment.UUID) error {
	_, err := state.UpdateState(ctx, remove(statetable.Local, chain, writer), remove(mirrorMarks, chain, writer), remove(statetable.Stranded, chain, writer))
	if err != nil {
		return fmt.Errorf("resolve the failover of chain %s: %w", chain, err)
	}
	return nil
}

func unreadable(key string, err error) error {
	return fmt.Errorf("%w: state record %q: %w; run strandline rebuild", catalog.ErrCorrupt, key, err)
}

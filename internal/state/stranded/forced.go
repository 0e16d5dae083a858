package stranded

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/segment"
)

// Skipped is the state of a shard whose writer a forced delete could not reach.
type Skipped struct {
	Chain       segment.Chain
	Term        segment.Term
	Unpublished segment.Seq // the first such seq
	Expired     bool        // the lease
	At          time.Time   // by the catalog's clock
}

func (s Skipped) deletion() Deletion {
	d := Deletion{Epoch: s.Chain.Epoch, Term: s.Term, Forced: s.At.UnixNano()}
	if s.Expired {
		d.Unpublished = s.Unpublished
	}
	return d
}

// Force describes how a delete was forced. It is zero for one that reached every writer.
type Force struct {
	Skipped []Skipped
	Purge   bool
}

// Pending is a forced delete that the shard's next owner completes, because the skipped rows can
// still be published at their own positions.
type Pending struct {
	// Deletion has no Unpublished: a writer can renew an expired lease and accept more rows.
	Deletion
	Target target      `json:"target"`
	From   segment.Seq `json:"from"` // the first seq that was unpublished
	Purge  bool        `json:"purge,omitempty"`
	// MirroredEnd is set once the skipped term is known to have ended without publishing more. The
	// rows from From up to it were mirrored.
	MirroredEnd segment.Seq `json:"mirrored_end,omitempty"`

	key string
}

// Matches reports whether the delete asked for a stream.
func (p *Pending) Matches(stream string) bool { return p.Target.matches(stream) }

// FollowsLease reports whether the skipped writer's last lease ended before the delete, so that it
// acknowledged no later row. The chain's row must be from before the next term.
func (p *Pending) FollowsLease(row *catalog.ChainRow) bool {
	return row.Term == p.Term && !row.LeaseEnd.After(time.Unix(0, p.Forced))
}

// Put is the change that stores p.
func (p *Pending) Put() catalog.StateChange {
	value, _ := json.Marshal(p) // no field can fail to encode
	return catalog.StateChange{Key: p.key, Value: value, Expect: catalog.AnyVersion}
}

// Remove is the change that deletes p.
func (p *Pending) Remove() catalog.StateChange {
	return catalog.StateChange{Key: p.key, Expect: catalog.AnyVersion, Delete: true}
}

func (f Force) pending(asked target) (changes []catalog.StateChange) {
	for _, s := range f.Skipped {
		p := Pending{Deletion: s.deletion(), Target: asked, From: s.Unpublished, Purge: f.Purge}
		p.Unpublished, p.key = 0, fmt.Sprintf("%s%s/%s/%d/%t", statetable.Forced, s.Chain, asked, s.Term, f.Purge)
		changes = append(changes, p.Put())
	}
	return changes
}

// PendingIn lists the forced deletes that skipped a chain and are not completed.
func PendingIn(ctx context.Context, state catalog.StateStore, chain segment.Chain) ([]Pending, error) {
	records, err := catalog.AllState(ctx, state, statetable.Forced+chain.String())
	if err != nil {
		return nil, fmt.Errorf("list the forced deletes: %w", err)
	}
	pending := make([]Pending, len(records))
	for i, r := range records {
		if err := json.Unmarshal(r.Value, &pending[i]); err != nil {
			return nil, unreadable(r.Key, err)
		}
		pending[i].key = r.Key
	}
	return pending, nil
}

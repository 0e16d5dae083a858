package lostrows

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// findingKeys starts the keys of the state records that hold a Finding each.
const findingKeys = statetable.Rebuild + "findings/"

// FindingKey is the state record of a chain's Finding.
func FindingKey(chain segment.Chain) string { return findingKeys + chain.String() }

// Finding is the loss that a rebuild found in one chain, or could not rule out. It belongs to no
// stream, so no delete ends it. Only an operator does, or a rebuild that finds the rows.
type Finding struct {
	Epoch  segment.Epoch `json:"epoch"`
	Shard  segment.Shard `json:"shard"`
	Shards uint32        `json:"shards"` // of the epoch
	// Missing spans the ranges that the rebuild marked as lost.
	Missing Span `json:"missing,omitzero"`
	// Unattributed spans those that can have rows of streams which the rebuild did not find.
	Unattributed Span `json:"unattributed,omitzero"`
	// Unverified means that deletes hide whether the chain's objects are complete.
	Unverified bool `json:"unverified,omitempty"`
	// PrimaryLost means that the chain was rebuilt from a replica, which has no compacted rows.
	PrimaryLost bool `json:"primary_lost,omitempty"`
	// Unpublished means that mirrored rows after the chain's end could not be published.
	Unpublished bool `json:"unpublished,omitempty"`
	// Corrupt are the keys of the objects that stay in the bucket for a repair.
	Corrupt []string `json:"corrupt,omitempty"`
	// Ignored means that an operator lets reads skip the rows whose streams are unknown.
	Ignored  bool `json:"ignored,omitempty"`
	Accepted bool `json:"accepted,omitempty"`
}

// Span is the seqs from First to Last. The zero value is none.
type Span struct {
	First segment.Seq `json:"first"`
	Last  segment.Seq `json:"last"`
}

// Extend widens the span to include another.
func (s *Span) Extend(first, last segment.Seq) {
	if s.First == 0 || first < s.First {
		s.First = first
	}
	s.Last = max(s.Last, first, last)
}

// Chain returns the chain that the finding is about.
func (f *Finding) Chain() segment.Chain { return segment.Chain{Epoch: f.Epoch, Shard: f.Shard} }

// IsUnlocated reports whether any stream of the chain may lack rows that no lost ref marks.
func (f *Finding) IsUnlocated() bool { return f.Unverified || f.PrimaryLost || f.Unpublished }

// HasUnmarkedRows reports whether a read of a stream could lack rows and still succeed, against the operator's will.
func (f *Finding) HasUnmarkedRows() bool {
	return !f.Ignored && (f.IsUnlocated() || f.Unattributed != Span{})
}

// HasLoss reports whether there is anything to accept.
func (f *Finding) HasLoss() bool { return f.IsUnlocated() || f.Missing != Span{} }

func (f *Finding) String() string {
	var parts []string
	if f.Missing != (Span{}) {
		parts = append(parts, fmt.Sprintf("rows are missing, the first at %d.%d", f.Epoch, f.Missing.First))
	}
	if f.Unpublished {
		parts = append(parts, "its last mirrored rows could not be published")
	}
	if f.PrimaryLost {
		parts = append(parts, "it was rebuilt from a replica, so rows may be missing")
	} else if f.Unverified {
		parts = append(parts, "its completeness is unverified")
	}
	return fmt.Sprintf("shard %d of epoch %d: %s", f.Shard, f.Epoch, strings.Join(parts, "; "))
}

// Unaccepted returns the findings that no operator has accepted, in the order of their chains.
func Unaccepted(ctx context.Context, state catalog.StateStore) (found []Finding, _ error) {
	records, err := catalog.AllState(ctx, state, findingKeys)
	if err != nil {
		return nil, fmt.Errorf("read the losses of earlier rebuilds: %w", err)
	}
	for _, record := range records {
		var f Finding
		if err := statetable.Decode(record, &f); err != nil {
			return nil, err
		}
		if !f.Accepted {
			found = append(found, f)
		}
	}
	return found, nil
}

// WasAccepted reports whether an operator has accepted all that rebuilds have marked as lost in a chain.
func WasAccepted(ctx context.Context, state catalog.StateStore, chain segment.Chain) (bool, error) {
	var f Finding
	_, err := statetable.Load(ctx, state, FindingKey(chain), &f)
	return f.Accepted, err
}

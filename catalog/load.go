package catalog

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/segment"
)

// Loader fills an empty catalog with rows recovered from the bucket.
type Loader interface {
	// Load inserts all pages in one transaction. The catalog must have the epochs of the
	// rows, and no slots or streams; otherwise the error is ErrConflict. It may iterate over
	// pages more than once.
	Load(ctx context.Context, pages iter.Seq[*LoadPage]) error
}

// LoadPage is part of a Load. A stream comes no later than its refs.
type LoadPage struct {
	Chains  []ChainRow
	Terms   []TermRow
	Slots   []LoadSlot
	Streams []LoadStream
	Refs    []Ref
	Markers []LoadMarkers
}

// LoadSlot is a slot. Pending means that it has a settle marker and counts as transit bytes.
type LoadSlot struct {
	SlotRow
	Pending bool
}

// LoadStream is a stream, with an ID chosen by the caller, and the shard of its last row.
type LoadStream struct {
	Stream
	Shard segment.Shard
}

// LoadMarkers are distinct markers of one duty that are due after Delay. A Reason parks them
// for an operator instead.
type LoadMarkers struct {
	Duty    Duty
	Markers []Armed
	Delay   time.Duration
	Reason  string
}

// DueIn is the time from now until the markers are due.
func (m *LoadMarkers) DueIn(now time.Time) time.Duration {
	if m.Reason != "" {
		return Parked.Sub(now)
	}
	return m.Delay
}

// RebuildOwner is the owner of the term in which a rebuild closed a chain.
func RebuildOwner() segment.UUID { return uuid.Max }

// Rebuilt reports whether a rebuild closed the chain. Its closing fence is never deleted: a
// writer that still uses the old catalog would publish in its place and acknowledge the rows.
func (r *ChainRow) Rebuilt() bool { return r.Closed && r.Owner == RebuildOwner() }

// GenerationKey is the state record that holds the catalog's generation, in decimal.
const GenerationKey = "generation"

// Generation returns the number of the rebuild that created a catalog, or 0.
func Generation(ctx context.Context, s StateStore) (uint32, error) {
	r, err := s.GetState(ctx, GenerationKey)
	if errors.Is(err, ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	g, err := strconv.ParseUint(string(r.Value), 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%w: its generation is %q; run strandline rebuild", ErrCorrupt, r.Value)
	}
	return uint32(g), nil
}

package erasure

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// ProgressKey has the Progress. A rebuild drops it, so every ref that the rebuild chose is verified.
const ProgressKey = statetable.Purge + "~erased"

// Progress is how far erased rows are replaced with gaps.
type Progress struct {
	// Serial is that of the last erasure whose rows no ref serves, except in the streams of Retry.
	Serial uint64 `json:"serial"`
	// Retry has the streams, sorted, that are done only up to the serial RetryAfter.
	Retry      []Tag  `json:"retry,omitempty"`
	RetryAfter uint64 `json:"retry_after,omitempty"`
	// Cause is why they failed. Receipts show it, so it names no stream or object.
	Cause string `json:"cause,omitempty"`
	// Since is when the record was first written.
	Since time.Time `json:"since"`
}

// DoneFor returns the serial up to which no ref serves an erased row of a stream.
func (p *Progress) DoneFor(stream Tag) uint64 {
	if _, retried := slices.BinarySearch(p.Retry, stream); retried {
		return p.RetryAfter
	}
	return p.Serial
}

// Done returns the serial up to which no ref serves any erased row.
func (p *Progress) Done() uint64 {
	if len(p.Retry) > 0 {
		return p.RetryAfter
	}
	return p.Serial
}

// LoadProgress returns the Progress, and the version that a change of it must expect.
func LoadProgress(ctx context.Context, state catalog.StateStore) (p Progress, version int64, _ error) {
	version, err := statetable.Load(ctx, state, ProgressKey, &p)
	if errors.Is(err, catalog.ErrCorrupt) {
		return Progress{}, catalog.AnyVersion, nil // verifying everything again is always safe
	}
	return p, version, err
}

package oldcopies

import (
	"context"
	"errors"

	"github.com/strandline/strandline/segment"
)

// ErrHeld means that deletes are suspended because a clock has stepped or is skewed.
var ErrHeld = errors.New("cleaning is paused")

// Deadlines schedules the deletion of old copies, which other jobs carry out. A deadline is in the
// catalog when the call returns, and a call may be repeated. The deadline is that of deleted rows,
// or the present if urgent is set.
type Deadlines interface {
	// CheckClocks returns ErrHeld while the catalog's clock must not be trusted.
	CheckClocks(ctx context.Context) error
	// ExpireSlots sets a deadline for each chain's slots, through the last that has one of the rows.
	ExpireSlots(ctx context.Context, rows map[segment.Chain][]segment.Seq, urgent bool) error
	// ExpireObject sets a deadline for a settled object of which at least deadBytes are dead.
	ExpireObject(ctx context.Context, key string, deadBytes int64, urgent bool) error
	// FirstSlots returns a lookup of the first seq in a chain's stored slots, or of its next seq if
	// it has none. The lookup reads each chain once.
	FirstSlots() func(context.Context, segment.Chain) (segment.Seq, error)
}

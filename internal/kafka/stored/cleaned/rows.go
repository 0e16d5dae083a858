package cleaned

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Scan asks for a stream's live rows after a position, in order.
type Scan struct {
	// Plan has settled and lost refs. The latter are skipped.
	Plan  catalog.Plan
	After segment.Pos
	// Visit gets a row, valid during the call, and the index of its ref. False ends all scans of the call.
	Visit func(ref int, row *segment.Row) bool

	// Done or Err is the result. Neither is set if the scan was ended early.
	Done bool
	Err  error
}

// Scanner runs scans one after the other, and shares downloads between them.
type Scanner func(context.Context, []*Scan) error

// Rewrite asks for a copy of a stream's refs without the dead rows.
type Rewrite struct {
	// Plan has the settled refs to replace.
	Plan catalog.Plan
	// Dead is safe for concurrent use. If it is nil, the refs are only merged.
	Dead func(segment.Epoch, *segment.Row) bool
	// KeptBytes is about the raw size of the other rows.
	KeptBytes int64
}

// Batch is the cleaning of some streams under one lease.
type Batch struct {
	Holder catalog.Holder
	Decide func(context.Context, Scanner) ([]Rewrite, error)
	// Allow is called before each output is written, and again before it is committed.
	Allow func(context.Context) error
}

package catalog

import (
	"context"
	"time"

	"github.com/strandline/strandline/segment"
)

// Journal is the bucket's recovery journal, for changes that its wrapper of the catalog does not
// record by itself. Only package journal implements and calls it.
type Journal interface {
	// RecordState journals a state record, or its absence, as if the caller had written it.
	RecordState(ctx context.Context, key string) error
	// RecordWatermark journals how far retention has expired a chain.
	RecordWatermark(ctx context.Context, c segment.Chain) error
	// EventTime returns a time for an event, near now. It differs between calls even if the clock is coarse.
	EventTime(now time.Time) time.Time
	// RecordEvents stores events with such times in the catalog, and journals them even if that fails.
	// If repeats is set, an earlier attempt may have stored some.
	RecordEvents(ctx context.Context, events []AuditRow, repeats bool) (stored bool, err error)
	// MarkMissedEvents leaves the catalog's recent events to the next entry.
	MarkMissedEvents(ctx context.Context)
}

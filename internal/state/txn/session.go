package txn

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/unwrap"
)

// MaxTimeout is the longest that a transaction can be open. It is the default of Flink's sink.
const MaxTimeout = time.Hour

// timelines is a catalog that can tell a restart from a promotion.
type timelines interface {
	Timeline(ctx context.Context) (string, error)
}

// readTimeline returns an empty timeline if the catalog cannot tell.
func readTimeline(ctx context.Context, cat Catalog) (string, error) {
	db, ok, err := unwrap.As[timelines](ctx, cat)
	if !ok {
		return "", err
	}
	return db.Timeline(ctx)
}

// enter moves the lane to a new database session, which may lack the latest commits.
func (u *Update) enter(session catalog.Session, timeline string) {
	h := &u.Head
	restarted := timeline != "" && timeline == h.Timeline
	// A restart does not end the doubt about a promotion that nobody has checked yet.
	earlierPromotion := h.Promoted && u.Unchecked()
	promoted := !restarted || earlierPromotion
	hasProducers := h.IDs > 0
	h.Unchecked, h.Promoted = hasProducers, hasProducers && promoted
	h.Session, h.SessionSince, h.Timeline = session, u.Now, timeline
	u.Jump(0)
	for i := range h.Open {
		h.Open[i].Incomplete = true
	}
}

// Unchecked reports whether the database may have recently lost requests of producers that are not fenced yet.
func (u *Update) Unchecked() bool {
	return u.Head.Unchecked && u.Now.Sub(u.Head.SessionSince) < MaxTimeout
}

// MarkChecked records that those producers are fenced.
func (u *Update) MarkChecked() {
	u.headChanged = u.headChanged || u.Head.Unchecked
	u.Head.Unchecked, u.Head.Promoted = false, false
}

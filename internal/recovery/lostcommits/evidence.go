package lostcommits

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// EventKind is the kind of the events that Report and Dismiss record.
const EventKind = "lost-commits"

// LogMessage is what a process logs when it finds a loss.
const LogMessage = "the database lost commits that it had acknowledged; check its replication, and see strandline status"

// Evidence records that the database lacked commits that it had acknowledged. Only the latest loss is
// kept, and a rebuild drops it.
type Evidence struct {
	Time time.Time `json:"time"`
	// Detail says what the first process to notice found missing. The events have every report.
	Detail    string          `json:"detail"`
	FoundIn   catalog.Session `json:"found_in"`
	Dismissed bool            `json:"dismissed,omitempty"`
}

func (e Evidence) open() bool { return !e.Time.IsZero() && !e.Dismissed }

// Report stores evidence of a loss. The caller must have had the missing commit acknowledged: having
// read it is not enough. It can be repeated.
func Report(ctx context.Context, cat catalog.Catalog, detail string) error {
	if err := storeEvidence(ctx, cat, detail); err != nil {
		return fmt.Errorf("record that the database lost commits: %w", err)
	}
	return cat.Audit(ctx, EventKind, "found", detail)
}

func storeEvidence(ctx context.Context, cat catalog.Catalog, detail string) error {
	session, err := cat.Session(ctx)
	if err != nil {
		return err
	}
	ctx = catalog.Within(ctx, session)
	return statetable.Update(ctx, cat, statetable.SessionLoss, func(e *Evidence, _ bool) (bool, error) {
		if e.open() && e.FoundIn == session { // many shards report at once
			return false, nil
		}
		now, err := cat.Now(ctx)
		*e = Evidence{Time: now.UTC(), Detail: detail, FoundIn: session}
		return true, err
	})
}

// ReadEvidence returns the evidence that no operator has dismissed, or nil.
func ReadEvidence(ctx context.Context, cat catalog.Catalog) (*Evidence, error) {
	var e Evidence
	if _, err := load(ctx, cat, statetable.SessionLoss, &e); err != nil || !e.open() {
		return nil, err
	}
	return &e, nil
}

// Dismiss ends the alert about a loss, if there is one, and puts a Lossless declaration back into
// effect. Records from before the loss stay in doubt.
func Dismiss(ctx context.Context, cat catalog.Catalog) error {
	var e Evidence
	version, err := load(ctx, cat, statetable.SessionLoss, &e)
	if err != nil || !e.open() {
		return err
	}
	e.Dismissed = true
	if _, err := cat.UpdateState(ctx, put(statetable.SessionLoss, e, version)); err != nil {
		return fmt.Errorf("dismiss the report of lost commits: %w", err)
	}
	return cat.Audit(ctx, EventKind, "dismissed", e.Detail)
}

package auditor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// A failover can lose the commit of a compaction. Its output then looks like an old, abandoned
// upload, although readers may still have plans that name it (I4). Auditors therefore store the
// database's session in the catalog, where one that starts after the failover finds it too.

// sessionRecord is the value of statetable.Session.
type sessionRecord struct {
	Session catalog.Session `json:"session"`
	// Changed means that the record replaced that of another session.
	Changed bool `json:"changed,omitempty"`
}

// errNoSession means that the catalog has no means to show a failover. Every abandoned upload is then delayed.
var errNoSession = errors.New("the catalog does not report its session")

// afterSessionRecord stores the session before the process's first job. A catalog that has the
// intent of a compaction then also has a session from before its commit.
func (a *Auditor) afterSessionRecord(run func(context.Context) (int, error)) func(context.Context) (int, error) {
	return func(ctx context.Context) (int, error) {
		if !a.sessionRecorded.Load() {
			if _, err := a.recordSession(ctx, time.Time{}); err != nil && !errors.Is(err, errNoSession) {
				return 0, err
			}
			a.sessionRecorded.Store(true)
		}
		return run(ctx)
	}
}

// recordSession returns when an auditor first noticed the database's latest restart or failover,
// by the database's clock. The time is zero if there has been none. For an upload that was announced
// before the first record, that is unknown, so the record counts as one.
func (a *Auditor) recordSession(ctx context.Context, announced time.Time) (noticed time.Time, err error) {
	const attempts = 3 // other jobs and auditors store the same record
	err = statetable.RetryPolicy{Attempts: attempts}.Run(ctx, func() (err error) {
		noticed, err = a.tryRecordSession(ctx, announced)
		return err
	})
	if err != nil {
		return time.Time{}, fmt.Errorf("check for a database failover: %w", err)
	}
	return noticed, nil
}

func (a *Auditor) tryRecordSession(ctx context.Context, announced time.Time) (noticed time.Time, err error) {
	stored, err := a.Catalog.GetState(ctx, statetable.Session)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return time.Time{}, err
	}
	session, err := a.Catalog.Session(ctx)
	if err != nil {
		return time.Time{}, err
	}
	if session == "" {
		return time.Time{}, errNoSession
	}
	var r sessionRecord
	if json.Unmarshal(stored.Value, &r) != nil || r.Session != session {
		r = sessionRecord{Session: session, Changed: stored.Version != 0}
		value, err := json.Marshal(r)
		if err != nil {
			return time.Time{}, err
		}
		written, err := a.Catalog.UpdateState(ctx, catalog.StateChange{Key: statetable.Session, Value: value, Expect: stored.Version})
		if err != nil {
			return time.Time{}, err
		}
		stored = written[0]
	}
	if !r.Changed && !announced.Before(stored.Updated) {
		return time.Time{}, nil
	}
	return stored.Updated, nil
}

// orphanDelay returns how long the object of a condemned intent must still be kept: for one read
// grace after any lost commit of it was last visible. That was before the failover was noticed,
// and also before the intent was condemned, so further restarts cannot extend the delay.
func (a *Auditor) orphanDelay(ctx context.Context, announced, condemned time.Time) (time.Duration, error) {
	since, err := a.recordSession(ctx, announced)
	switch {
	case errors.Is(err, errNoSession), since.After(condemned):
		since = condemned
	case err != nil || since.IsZero():
		return 0, err
	}
	grace, err := a.readGrace(ctx)
	if err != nil {
		return 0, err
	}
	now, err := a.Catalog.Now(ctx)
	return since.Add(grace).Sub(now), err
}

// delayingCatalog is the catalog of the orphan judge. It stops the judge between condemning an
// intent and deleting its object for as long as orphanDelay requires.
type delayingCatalog struct {
	catalog.Catalog
	auditor *Auditor
}

// delayedError means that an abandoned upload is condemned, but may not be deleted yet.
type delayedError struct{ left time.Duration }

func (e *delayedError) Error() string {
	return fmt.Sprintf("the object is kept for another %v after a database restart or failover", e.left)
}

func (c delayingCatalog) CondemnIntent(ctx context.Context, m catalog.MarkerRef) (catalog.Verdict, catalog.Intent, error) {
	verdict, intent, err := c.Catalog.CondemnIntent(ctx, m)
	if err != nil || verdict != catalog.Condemned {
		return verdict, intent, err
	}
	left, err := c.auditor.orphanDelay(ctx, intent.Announced, intent.Changed)
	if err == nil && left > 0 {
		err = &delayedError{left}
	}
	return verdict, intent, err
}

package dbsession

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
)

// maxAttempts allows for a restart, a promotion and a switch back during one piece of work.
const maxAttempts = 4

// Source reports the database's current session. Every catalog is one.
type Source interface {
	Session(ctx context.Context) (catalog.Session, error)
}

// Run calls work with a context that is bound to the current session, and calls it again if the
// session ends, even if work does not report that. It returns the result of the last attempt.
//
// An attempt may find any number of the previous attempt's commits. It must read the catalog
// again, and must not delete more than the first attempt would have.
//
// If one attempt's outcome is unknown and the database is then unavailable, the error stays
// catalog.ErrAmbiguous, because callers take catalog.ErrUnavailable to mean that nothing happened.
//
// If ctx is already bound, work is part of the caller's attempt, and only the caller restarts.
func Run(ctx context.Context, db Source, work func(ctx context.Context) error) error {
	if IsBound(ctx) {
		return work(ctx)
	}
	var outcome Outcome
	err := repeat(ctx, db, func(ctx context.Context) error {
		err := work(ctx)
		if errors.Is(err, catalog.ErrAmbiguous) {
			outcome.Note(err)
		}
		return err
	})
	return outcome.Final(err)
}

func repeat(ctx context.Context, db Source, work func(context.Context) error) error {
	var err error
	for range maxAttempts {
		err = attempt(ctx, db, work)
		if !Ended(err) || ctx.Err() != nil {
			return err
		}
	}
	return fmt.Errorf("the database restarted or failed over during each of %d attempts; try again once it is stable: %w", maxAttempts, err)
}

func attempt(ctx context.Context, db Source, work func(context.Context) error) error {
	session, err := db.Session(ctx)
	if err != nil {
		return err
	}
	bound := catalog.Within(ctx, session)
	result := work(bound)
	if errors.Is(result, catalog.ErrUnavailable) {
		return result // another query would only wait for the same outage
	}
	current, err := db.Session(ctx)
	if err == nil {
		err = catalog.CheckSession(bound, "finish", func() catalog.Session { return current })
	}
	looksComplete := result == nil || errors.Is(result, catalog.ErrNotFound) // callers take that for a completed delete
	switch {
	case Ended(err):
		return err
	case err != nil && looksComplete:
		return fmt.Errorf("the result may be incomplete; repeat the request: %w", err)
	}
	return result
}

// Ended reports whether an error means that the attempt's session is over.
func Ended(err error) bool { return errors.Is(err, catalog.ErrSessionEnded) }

// IsBound reports whether catalog calls with ctx fail after a restart or a failover.
func IsBound(ctx context.Context) bool {
	return catalog.CheckSession(ctx, "", func() catalog.Session { return "" }) != nil
}

// Unbind returns a context for a step that is correct in any session.
func Unbind(ctx context.Context) context.Context { return catalog.Within(ctx, "") }

// Detach is context.WithoutCancel for a task that outlives its caller or serves other callers too.
// If it kept the caller's session, all its catalog calls would fail after the next restart.
func Detach(ctx context.Context) context.Context { return Unbind(context.WithoutCancel(ctx)) }

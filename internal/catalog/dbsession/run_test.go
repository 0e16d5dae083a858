package dbsession

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"github.com/strandline/strandline/catalog"
)

type server struct{ restarts int }

func (s *server) Session(ctx context.Context) (catalog.Session, error) {
	return s.current(), s.query(ctx)
}

func (s *server) current() catalog.Session { return catalog.Session(strconv.Itoa(s.restarts)) }

func (s *server) query(ctx context.Context) error {
	return catalog.CheckSession(ctx, "query", s.current)
}

func TestRun(t *testing.T) {
	reports := func(err error) error { return err }
	for _, c := range []struct {
		name     string
		restarts int
		result   func(error) error
		attempts int
		want     error
	}{
		{"no restart", 0, reports, 1, nil},
		{"two restarts", 2, reports, 3, nil},
		{"an ignored error", 1, func(error) error { return nil }, 2, nil},
		{"a refusal from the old session", 1, func(error) error { return catalog.ErrNotFound }, 2, catalog.ErrNotFound},
		{"an outage", 0, func(error) error { return catalog.ErrUnavailable }, 1, catalog.ErrUnavailable},
		{"endless restarts", 100, reports, maxAttempts, catalog.ErrSessionEnded},
	} {
		t.Run(c.name, func(t *testing.T) {
			db, attempts := &server{}, 0
			err := Run(t.Context(), db, func(ctx context.Context) error {
				attempts++
				db.restarts = min(attempts, c.restarts)
				return c.result(db.query(ctx))
			})
			if !errors.Is(err, c.want) || attempts != c.attempts {
				t.Errorf("got %v after %d attempts, want %v after %d", err, attempts, c.want, c.attempts)
			}
		})
	}
}

func TestOnlyTheOutermostRunRestarts(t *testing.T) {
	db, outer, inner := &server{}, 0, 0
	err := Run(t.Context(), db, func(ctx context.Context) error {
		outer++
		return Run(ctx, db, func(ctx context.Context) error {
			inner++
			db.restarts = 1
			return db.query(ctx)
		})
	})
	if err != nil || outer != 2 || inner != 2 {
		t.Errorf("got %v after %d outer and %d inner attempts, want 2 of each", err, outer, inner)
	}
}

func TestDetachedTaskSurvivesARestart(t *testing.T) {
	db := &server{}
	task := Detach(catalog.Within(t.Context(), db.current()))
	db.restarts++
	if err := db.query(task); err != nil {
		t.Error(err)
	}
}

func TestOutageDoesNotHideAnUnknownOutcome(t *testing.T) {
	for _, c := range []struct{ second, want error }{
		{catalog.ErrUnavailable, catalog.ErrAmbiguous},
		{catalog.ErrNotFound, catalog.ErrNotFound},
		{nil, nil},
	} {
		db := &server{}
		err := Run(t.Context(), db, func(context.Context) error {
			if db.restarts > 0 {
				return c.second
			}
			db.restarts++
			return catalog.ErrAmbiguous
		})
		if !errors.Is(err, c.want) || errors.Is(err, catalog.ErrUnavailable) {
			t.Errorf("the second attempt returned %v: got %v, want only %v", c.second, err, c.want)
		}
	}
}

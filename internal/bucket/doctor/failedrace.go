package doctor

import (
	"context"
	"errors"

	"github.com/strandline/strandline/objstore"
)

// A store that is not atomic loses only some races, so a process that keeps restarting would
// eventually pass. A failed race therefore leaves one empty object. Quick finds it in the listing
// that it makes anyway, and only a Run that passes deletes it.

func (s *session) failedRaceKey() string { return s.opts.Prefix + "startup/failed-race" }

// keepRefused fails a store that has the record, and writes the record if a race had several winners.
func (q *quick) keepRefused(ctx context.Context) {
	if q.failedRace {
		q.end(createRaceCheck, lies("several competing writes succeeded at an earlier start; upgrade the store and run strandline doctor, which deletes %s if it passes", q.failedRaceKey()))
		return
	}
	if err := q.ends["list-after-write"]; q.opts.Race && err != nil && !isDefect(err) {
		q.end(createRaceCheck, err) // without the listing, the record may exist
	}
	for _, name := range []string{createRaceCheck, replaceRaceCheck} {
		if !isLie(q.ends[name]) {
			continue
		}
		if err := q.writeFailedRace(ctx); err != nil {
			q.ends[name] = lies("%v; a later start may miss this, because it could not be recorded: %v", q.ends[name], err)
		}
	}
}

// writeFailedRace has its own deadline, retries, and bypasses the ledger, whose keys are cleaned up.
func (q *quick) writeFailedRace(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), q.opts.Limit/4)
	defer cancel()
	store, err := objstore.New(q.d.Driver, objstore.Config{})
	if err != nil {
		return err
	}
	_, err = store.PutOnce(ctx, q.failedRaceKey(), nil, nil)
	if errors.Is(err, objstore.ErrExists) {
		return nil
	}
	return err
}

// clearFailedRace leaves the record to the cleanup, if every required check has passed.
func (s *session) clearFailedRace() {
	if s.failedRace && s.report(nil).OK() {
		s.d.remember(func() { s.d.keys[s.failedRaceKey()] = true })
	}
}

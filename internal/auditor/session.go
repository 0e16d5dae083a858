package auditor

import (
	"context"
	"errors"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor/cleaner"
	"github.com/strandline/strandline/internal/catalog/dbsession"
)

// dutySession is the database session in which a duty works. It is cached, so that an idle pass
// needs no extra query: if the session is over, the pass's first catalog call fails.
type dutySession struct {
	db dbsession.Source
	// current is the latest session that was read, and prepared is the one that the duty's
	// in-memory state belongs to. Only the duty's own goroutine uses them.
	current, prepared catalog.Session

	mu      sync.Mutex // the fields below
	trusted bool       // nothing has happened since current was read
	taken   []catalog.Marker
}

// Session implements dbsession.Source.
func (s *dutySession) Session(ctx context.Context) (catalog.Session, error) {
	s.mu.Lock()
	trusted := s.trusted
	s.mu.Unlock()
	needsRead := !trusted && ctx.Err() == nil // a pass that is being stopped does not start again
	if !needsRead {
		return s.current, nil
	}
	session, err := s.db.Session(ctx)
	if err != nil {
		return "", err
	}
	s.current = session
	s.setTrusted(true)
	return session, nil
}

func (s *dutySession) setTrusted(trusted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trusted = trusted
}

// drainTaken returns the markers that the duty has leased since the last call.
func (s *dutySession) drainTaken() []catalog.Marker {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := s.taken
	s.taken = nil
	return taken
}

func (a *Auditor) newDuty(name catalog.Duty, deletes bool, run func(context.Context) (int, error)) duty {
	return duty{name: name, deletes: deletes, run: a.inSession(name, a.afterSessionRecord(run))}
}

// inSession binds each pass of a duty to the database's session.
func (a *Auditor) inSession(d catalog.Duty, run func(context.Context) (int, error)) func(context.Context) (int, error) {
	s := &dutySession{db: a.Catalog}
	a.sessions[d] = s
	return func(ctx context.Context) (worked int, err error) {
		err = dbsession.Run(ctx, s, func(ctx context.Context) error {
			if err := a.prepareAttempt(ctx, d, s); err != nil {
				s.setTrusted(false)
				return err
			}
			n, err := run(ctx)
			worked += n
			if n > 0 || err != nil {
				s.setTrusted(false)
			}
			return err
		})
		if err == nil {
			s.drainTaken()
		}
		return worked, err
	}
}

// prepareAttempt discards what a duty remembers from an earlier session.
func (a *Auditor) prepareAttempt(ctx context.Context, d catalog.Duty, s *dutySession) error {
	interrupted, previous := s.drainTaken(), s.prepared
	s.prepared = s.current
	if previous == "" || previous == s.current {
		return nil
	}
	a.resetSchedule(d)
	retiresRefs := d == catalog.DutyTeardown || d == catalog.DutyReclaim
	if retiresRefs && len(interrupted) > 0 {
		a.scanSoon() // the attempt may have retired refs without recording their dead bytes
	}
	return forEach(ctx, a.cfg.Concurrency, interrupted, func(m catalog.Marker) error { return a.releaseMarker(ctx, m) })
}

// resetSchedule makes a duty's periodic steps due, because their last results may be lost.
func (a *Auditor) resetSchedule(d catalog.Duty) {
	switch d {
	case catalog.DutyAbsorbCheck:
		a.lookAgain(&a.looked)
	case cleaner.Duty:
		a.lookAgain(&a.cleanedAt)
		a.cleaner.Reset()
		a.receipts.Reset()
	case catalog.DutyGC:
		a.lookAgain(&a.reviewed)
		a.appliedGrace.Store(0)
	case catalog.DutyReclaim:
		a.lookAgain(&a.retained)
		a.lookAgain(&a.expired)
	case catalog.DutyOrphan:
		a.keys.set(a.Clock())
	case catalog.DutySweep:
		a.lookAgain(&a.ensured)
	}
}

func (a *Auditor) scanSoon() {
	a.scanWanted.Store(true)
	a.lookAgain(&a.reviewed)
}

// releaseMarker ends a lease that survived its session, so that the next attempt need not wait for it.
// It compares the lease, because after a failover a version can belong to another task.
func (a *Auditor) releaseMarker(ctx context.Context, taken catalog.Marker) error {
	a.unmeet(taken.MarkerRef)
	stored, err := a.Catalog.Marker(ctx, taken.Duty, taken.ID)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if stored.LeaseOwner != a.ID || !stored.LeaseEnd.Equal(taken.LeaseEnd) {
		return nil
	}
	return a.leave(ctx, taken, 0)
}

// sessionOf returns the session of the duty that serves a kind of marker, or nil.
func (a *Auditor) sessionOf(d catalog.Duty) *dutySession {
	if d == catalog.DutyDeadBytes || d == catalog.DutyPurge {
		d = catalog.DutyGC
	}
	return a.sessions[d]
}

func (a *Auditor) noteTaken(d catalog.Duty, markers []catalog.Marker) {
	s := a.sessionOf(d)
	if s == nil || len(markers) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken, s.trusted = append(s.taken, markers...), false
}

// restartsAfter reports whether a task stopped because its session ended, and if so makes sure that
// the pass starts again. Such a task has not failed, and gets no backoff.
func (a *Auditor) restartsAfter(d catalog.Duty, err error) bool {
	s := a.sessionOf(d)
	if s == nil || !dbsession.Ended(err) {
		return false
	}
	s.setTrusted(false)
	return true
}

package chainread

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// Follow makes a read of a stream or a chain wait for new rows, through takeovers, reshards and outages.
// It never ends early, so it needs no check for completeness: without a source for the next rows, it waits.
// It stays at an owner for as long as that serves the chain (followowner.go), and otherwise polls (followpoll.go).
//
// It fails with a *catalog.ForkedError if a takeover has dropped a position that it has passed, and with
// ErrChainEnded after the last row of a closed chain.
type Follow struct {
	// Owners returns the way to other writers for the next round, or nil. View.Owners is not used.
	Owners func() Owners
	// Admit precedes each read of the bucket. newRows means that the read has kept up so far.
	Admit func(ctx context.Context, newRows bool) (release func(), _ error)
	// Passed is called before each wait for new rows, and may be called at other times.
	Passed func(Progress)
}

// Progress is how far a follow has got.
type Progress struct {
	// No row before Next is missing. It is zero while the read wants the first live row.
	Next segment.Pos
	// Claim must stay in the history for Next to be valid. It is zero once the rows before Next are published.
	Claim  segment.Token
	State  FollowState
	Source FollowSource
	// Outage is why the last round failed, in the state Failing.
	Outage error
}

// FollowState is what a follow does next.
type FollowState uint8

// The states of a follow.
const (
	Reading FollowState = iota
	Waiting             // for new rows; from then on, Range.Since omits none
	Held                // by an open transaction
	Failing             // it will retry
)

// FollowSource is where a follow gets new rows.
type FollowSource uint8

// The sources of a follow.
const (
	FromPolls FollowSource = iota
	FromLog
	FromOwner
)

// following is the mode of a read with a Follow. Read.last has a term while the position depends on unpublished rows.
type following struct {
	*Read
	of      Selection
	from    FollowSource // in this round
	started time.Time    // of this round
	keptUp  bool         // with the bucket, in the last round

	log          logID     // the log that the position is in, if the read has entered one
	requestAfter time.Time // when it may query another writer again

	mirrored   *mirrorWatch
	releaseTip func()
	watch      streamWatch
}

func (r *Read) newFollowing() *following {
	r.q.prepared, r.q.Borrow = true, true
	if r.q.Token != nil {
		r.last = *r.q.Token
	}
	return &following{Read: r, of: r.selection(), mirrored: r.view.mirrorTails.watch(r.q.Stream), releaseTip: r.view.tips.hold(r.selection())}
}

// LiveAt returns a time at which the row that a follow is delivering had not been deleted.
func (r *Read) LiveAt() time.Time {
	if r.liveAt.Before(r.began) {
		return r.began
	}
	return r.liveAt
}

func (f *following) startRound(ctx context.Context) error {
	f.from, f.started = FromPolls, time.Now()
	newest := f.view.Newest()
	newest.Owners = f.q.Follow.Owners()
	f.enterView(&newest)
	if f.q.Stream == "" {
		return chainSource{f.Read}.findStart(ctx)
	}
	if f.next.Epoch <= f.chain.Epoch {
		return nil
	}
	// This process has not noticed a reshard, or the position is in an epoch that has yet to begin.
	if newer, err := f.view.ChainIn(ctx, f.of, f.next.Epoch); err == nil {
		f.chain = newer
	}
	return nil
}

func (f *following) endRound(ctx context.Context, err error) error {
	if errors.Is(err, errStop) {
		return err
	}
	err = f.verifyRound(ctx, err)
	if IsAny(err, coldload.ErrTrimmed, coldload.ErrDeleted) {
		err = cmp.Or(f.skipTrim(ctx, err), errNextRound)
	}
	if errors.Is(err, errOpen) {
		f.report(Held)
		err = cmp.Or(f.view.Outcomes.Wait(ctx, f.open.Transaction), errNextRound)
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case IsAny(err, errNextRound, ErrReread):
		return errNextRound
	case err == nil, awaitsRegistration(err):
		f.report(Waiting)
	case IsOutage(err):
		failed := f.progressIn(Failing)
		failed.Outage = err
		f.q.Follow.Passed(failed)
	default:
		return err
	}
	_, untilPoll := f.view.tips.turn(f.of)
	return cmp.Or(f.mirrored.await(ctx, untilPoll), errNextRound)
}

// awaitsRegistration reports whether a read needs an uploaded slot that the catalog lacks. A
// follow gets its rows once a writer or an auditor registers it, and misses none by waiting.
func awaitsRegistration(err error) bool {
	_, pending := errors.AsType[*witness.UnregisteredError](err)
	return pending
}

func (f *following) stopWatching() {
	f.mirrored.stop()
	f.releaseTip()
}

func (f *following) report(state FollowState) {
	if state == Waiting { // so that callers with any time bound can share the new rows
		f.q.Since, f.minTime = time.Time{}, coldload.Bounds{}.MinTime()
	}
	f.q.Follow.Passed(f.progressIn(state))
}

func (f *following) progressIn(state FollowState) Progress {
	p := Progress{State: state, Source: f.from}
	if !f.atStart() {
		p.Next = f.next
	}
	if f.last.Term != 0 {
		p.Claim = f.last
	}
	return p
}

// reach records that no row is left before a position, in a term's history or else the published one.
func (f *following) reach(term segment.Term, next segment.Pos) {
	if !next.Less(f.next) {
		f.advanceTo(term, next)
	}
}

// inTerm gives the chain's published rows the tokens of a term, until done is called.
func (f *following) inTerm(term segment.Term) (done func()) {
	f.q.Origin = Origin{Chain: f.chain, Term: term}
	return func() { f.q.Origin = Origin{} }
}

// newTrimFilter returns a filter for rows that had not been deleted at a time, which may be zero.
func (f *following) newTrimFilter(liveAt time.Time) *TrimFilter {
	trims := f.view.NewTrimFilter(f.chain)
	trims.Strict, trims.LiveAt = f.q.Stream != "", liveAt
	if f.liveAt = liveAt; liveAt.IsZero() {
		f.liveAt = time.Now()
	}
	return trims
}

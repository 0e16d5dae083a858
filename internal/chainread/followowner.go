package chainread

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// ownerRetry separates the requests of one follow to other writers, and limits the wait for a response.
const ownerRetry = time.Second

// errNotYet sends a round to the bucket and the mirror, because the owner's rows cannot be used now.
var errNotYet = ownerFailure{localtier.ErrNotOwner}

// readLog delivers the rows of this process's log, and waits there for new ones.
func (f *following) readLog(ctx context.Context, at Origin) error {
	if f.next.Epoch > at.Chain.Epoch {
		return errNotYet
	}
	err := f.followLog(ctx, at)
	if !LogStopped(err) {
		return err
	}
	f.log, f.from = logID{}, FromPolls
	if owner := f.view.recentOwner(ctx, at.Chain); owner != "" {
		return f.readOwner(ctx, Origin{Chain: at.Chain, Owner: owner})
	}
	return ownerFailure{err}
}

func (f *following) followLog(ctx context.Context, at Origin) error {
	log := f.view.LogOf(at.Chain)
	if log.Term != at.Term || f.view.Epoch != at.Chain.Epoch { // the shard or the epoch has changed during this round
		return errNextRound
	}
	atEnd := time.Now()
	sub, end, err := f.view.watchers.subscribe(ctx, log, f.q.Stream) // it announces every row from end on
	if err != nil {
		return err
	}
	defer sub.Close()
	if f.log != log.id() {
		if err := f.enterLog(ctx, log, end); err != nil {
			return err
		}
	}
	f.from = FromLog
	f.mirrored.stop()
	var liveAt time.Time
	for {
		if err := f.deliverNew(ctx, log, end, liveAt); err != nil {
			return err
		}
		f.report(Waiting)
		keptUp := time.Since(atEnd) < TrimCheckEvery
		from, next, ok := sub.wait(ctx)
		f.reach(log.Term, log.pos(from))
		if !ok { // the next round finds out why
			return cmp.Or(wakeup.Sleep(ctx, followPause), errNextRound)
		}
		// Only a published row can be trimmed, so one that is read as soon as it is announced is live.
		end, liveAt, atEnd = next, atEnd, time.Now()
		if keptUp {
			liveAt = atEnd
		}
	}
}

// enterLog delivers at least the rows before a seq of a log that is serving.
func (f *following) enterLog(ctx context.Context, log Log, end segment.Seq) error {
	if err := f.readBeforeOwner(ctx); err != nil {
		return err
	}
	if err := f.enterTerm(ctx, log.Term); err != nil {
		return err
	}
	defer f.inTerm(log.Term)()
	f.turns, f.liveAt = 0, time.Now()
	if err := f.readAllTurns(ctx, Origin{Chain: log.Chain, Term: log.Term}); err != nil {
		return err
	}
	f.reach(log.Term, log.pos(end))
	f.log = log.id()
	return nil
}

// deliverNew delivers the rows before a seq without a plan, and without any query if they were live a moment ago.
func (f *following) deliverNew(ctx context.Context, log Log, end segment.Seq, liveAt time.Time) error {
	if f.next.Seq >= end {
		return nil
	}
	f.refreshOutcomes()
	rows := f.newTrimFilter(liveAt).Apply(ctx, log.Rows(ctx, f.q.Stream, f.next.Seq, end-1))
	_, err := chainSource{f.Read}.deliver(ctx, log.Term, end-1, rows)
	if hasLeftDisk(err) {
		f.log = logID{}
		return errNextRound
	}
	if err != nil {
		return err
	}
	f.reach(log.Term, log.pos(end))
	return nil
}

// readBeforeOwner delivers the published rows, unless the position is among an owner's unpublished ones.
func (f *following) readBeforeOwner(ctx context.Context) error {
	published, err := f.resolveClaim(ctx)
	if err != nil {
		return err
	}
	if !published && f.last.Epoch != f.chain.Epoch {
		return errNotYet
	}
	if !published {
		return f.observeNewTip(ctx)
	}
	t, err := f.view.tipOf(ctx, f.of)
	if err != nil {
		return err
	}
	return f.readToTip(ctx, t)
}

// enterTerm checks that the position is in the history of an owner that is serving. That is known,
// because an owner serves only after its term has begun, or with the history that it published itself.
func (f *following) enterTerm(ctx context.Context, term segment.Term) error {
	if replaced := f.last.Epoch == f.chain.Epoch && term < f.last.Term; replaced {
		return errNotYet
	}
	f.enterHistory(term)
	if err := f.verify(ctx); err != nil {
		return err
	}
	if f.last.Term != 0 {
		f.last.Term = term
	}
	return nil
}

// readOwner delivers the published rows, and follows the rest at another writer.
func (f *following) readOwner(ctx context.Context, at Origin) error {
	f.log = logID{}
	if f.next.Epoch > at.Chain.Epoch || time.Now().Before(f.requestAfter) {
		return errNotYet
	}
	if err := f.readBeforeOwner(ctx); err != nil {
		return err
	}
	requesting, cancel := context.WithCancel(ctx)
	defer cancel()
	up, err := f.request(requesting, cancel, at.Owner)
	if err != nil {
		return ownerFailure{err}
	}
	defer up.Close()
	start := up.Start()
	// The catalog can name this process while its log is starting or has lost contact. If the request has reached
	// that log, its follower shares this read, and each would wait for the other's rows.
	if reachedItself := start.Term != 0 && start.Term == f.view.LogOf(f.chain).Term; reachedItself {
		return errNextRound
	}
	row, err := f.view.Catalog.Chain(ctx, f.chain)
	if err != nil {
		return err
	}
	// Rows of a replaced owner must not follow published rows of its successor.
	if start.Chain != f.chain || start.Term == 0 || start.Term != row.Term {
		return errNotYet
	}
	if err := f.enterTerm(ctx, start.Term); err != nil {
		return err
	}
	if err := f.observeNewTip(ctx); err != nil { // the owner reports only the deletes since its response began
		return err
	}
	return f.relay(ctx, up)
}

// request sends no token, because the owner would take it for a row of its client's, and report an earlier delete.
func (f *following) request(ctx context.Context, cancel func(), owner string) (Upstream, error) {
	began := time.Now()
	defer time.AfterFunc(f.view.Delays().ForBoth(ownerRetry), cancel).Stop()
	up, err := f.view.Owners.Read(ctx, owner, RemoteRead{Stream: f.q.Stream, Chain: f.chain, Range: Range{From: f.next}, Follow: true})
	wakeup.Yield(ctx)
	if f.requestAfter = began.Add(ownerRetry); err != nil {
		// The mirror is not polled during a request, so an owner that is slow to fail is queried less often.
		const pollingShare = 4
		f.requestAfter = f.requestAfter.Add(pollingShare * time.Since(began))
	}
	return up, err
}

// relay delivers an owner's rows until its response ends. The bucket then reports a trim or a loss in its own terms.
func (f *following) relay(ctx context.Context, up Upstream) error {
	term := up.Start().Term
	if !f.atStart() && f.next.Epoch == f.chain.Epoch {
		f.reach(term, f.next)
	}
	f.mirrored.stop()
	f.from, f.fromOwner, f.liveAt = FromOwner, true, time.Now()
	defer func() { f.fromOwner = false }()
	var row Row // a variable in the loop would be allocated for each row
	for {
		var err error
		row, err = f.nextRelayed(up)
		if refusal, ok := errors.AsType[*OwnerError](err); ok && refusal.Code == "deleted" {
			f.view.deletes.announce(f.q.Stream, refusal.From)
		}
		if lostShard := row.Epoch != f.chain.Epoch || row.Term > term; err != nil || lostShard {
			f.report(Reading)
			return cmp.Or(wakeup.Sleep(ctx, followPause), errNextRound)
		}
		row.Term = term
		if err := f.offer(ctx, &row); err != nil {
			return err
		}
	}
}

// nextRelayed also estimates how long the row has been in a buffer, where it may have been deleted. That lag grows while the
// caller is busy, and shrinks by the time spent waiting for the owner.
func (f *following) nextRelayed(up Upstream) (Row, error) {
	if up.Buffered() {
		return up.Next()
	}
	f.report(Waiting)
	began := time.Now()
	row, err := up.Next()
	lag := max(began.Sub(f.liveAt)-time.Since(began), 0)
	f.liveAt = time.Now().Add(-lag)
	return row, err
}

// FollowOrigin returns where a follow that begins now expects its new rows from.
func (v *View) FollowOrigin(ctx context.Context, of Selection) Origin {
	c := v.NewestChain(of)
	origin := v.RecordedOrigin(ctx, c)
	if origin.Term != 0 || v.recentOwner(ctx, c) == "" {
		return origin
	}
	if row, err := v.Catalog.Chain(ctx, c); err == nil && origin.Leased {
		origin.Term = row.Term
	}
	return origin
}

// SeekFollow is SeekEnd for a follow. It prefers the position that the stream's owner finds.
func (v *View) SeekFollow(ctx context.Context, stream string, r *Range) error {
	at := v.seekAtOwner(ctx, stream, *r)
	if at == nil {
		_, err := v.SeekEnd(ctx, stream, r, true)
		return err
	}
	if r.From.Less(at.From) {
		r.From, r.Token, r.Start = at.From, nil, at.Start
	}
	return nil
}

// seekAtOwner returns nil unless another writer has found the start.
func (v *View) seekAtOwner(ctx context.Context, stream string, r Range) *Range {
	c := v.NewestChain(Selection{Stream: stream})
	if v.LogOf(c).Exists() {
		return nil
	}
	owner := v.recentOwner(ctx, c)
	if owner == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, v.HoldLimit())
	defer cancel()
	up, err := v.Owners.Read(ctx, owner, RemoteRead{Stream: stream, Chain: c, Range: r, Follow: true})
	if err != nil {
		return nil
	}
	defer up.Close()
	return up.Start().Resume
}

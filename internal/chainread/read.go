package chainread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

// movePoll is the pause before a read looks for a moving shard again.
const movePoll = 50 * time.Millisecond

// These end a round, and never reach the caller.
var (
	errStop      = errors.New("the caller wants no more rows")
	errNextRound = errors.New("the read continues with another round")
	errOpen      = errors.New("the next row is of an open transaction")
)

// ownerFailure means that a round could not get an owner's rows, from this process or another.
type ownerFailure struct{ cause error }

func (f ownerFailure) Error() string { return f.cause.Error() }

// source finds the rows of one kind of selection. It delivers them from Read.next on, through Read.offer.
type source interface {
	// readBucket delivers the published rows, and then the mirrored ones.
	readBucket(ctx context.Context) error
	// readDisk delivers the rows up to the end of a log. It fails with a *localtier.NotLocalError if the next one has left the disk.
	readDisk(ctx context.Context, log Log) error
	// readBefore delivers the published rows before the first seq that a log has, and moves there.
	readBefore(ctx context.Context, log Log, first segment.Seq) error
	// finish follows a read that has reached its end without another process. It reports a selection that names nothing.
	// moved is the error with which the shard has left this process during the read, or nil.
	finish(ctx context.Context, moved error) error
}

// mode is what a read does before and after the rows of the source that a round has chosen. A Read is itself
// the mode that ends once it is complete. cursorMode and following build on its methods.
type mode interface {
	startRound(ctx context.Context) error
	readLog(ctx context.Context, at Origin) error
	readOwner(ctx context.Context, at Origin) error
	readWithoutOwner(ctx context.Context, failure error) error
	// endRound returns errNextRound if the read can get past the end of a round.
	endRound(ctx context.Context, err error) error
	stopWatching()
}

// Read is one read of a Query. One goroutine may use it.
type Read struct {
	view   *View
	q      Query
	chain  segment.Chain // that has the selection's unpublished rows
	source source
	mode   mode
	out    func(*Row) bool

	began  time.Time
	origin Origin // as of the latest lookup
	turns  int    // how often the next row had left the disk
	// publishedRead means that the bucket need not be read again before an owner is asked.
	publishedRead bool
	// relayed has each stream's last row from an owner; see readOwnerRows.
	relayed map[string]segment.Seq

	progress
	rules
	cursor cursorState
}

// NewRead prepares a read for a caller that needs more than its rows.
func (v *View) NewRead(q Query) *Read {
	r := &Read{q: q, chain: q.Chain, origin: q.Origin, publishedRead: q.Prefix != nil && q.Prefix.PublishedRead}
	r.origin.Relayed = false
	r.enterView(v)
	if c := q.Cursor; c != nil {
		r.q.From = segment.Pos{Epoch: q.Chain.Epoch, Seq: c.At.Next}
	}
	r.rules = v.rulesOf(&r.q)
	r.seek()
	switch {
	case q.Cursor != nil:
		r.mode = cursorMode{r}
	case q.Follow != nil:
		r.mode = r.newFollowing()
	default:
		r.mode = r
	}
	return r
}

func (r *Read) enterView(v *View) {
	r.view, r.source = v, chainSource{r}
	if r.q.Stream != "" {
		r.chain, r.source = v.ChainOf(r.q.Stream), &streamSource{read: r, view: v, name: r.q.Stream}
	}
}

func (r *Read) selection() Selection { return Selection{Stream: r.q.Stream, Chain: r.q.Chain} }

// Rows yields the rows of a query in order, each once, or ends with an error.
func (v *View) Rows(ctx context.Context, q Query) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		if err := v.NewRead(q).Run(ctx, func(row *Row) bool { return yield(*row, nil) }); err != nil {
			yield(Row{}, err)
		}
	}
}

// Begin is Rows for a client that is told where the rows come from before it gets them. It refuses at once
// a read that cannot be completed, and fails one that stops at an open transaction before q.To.
func (v *View) Begin(ctx context.Context, q Query) (Origin, iter.Seq2[Row, error]) {
	q.Origin = v.locate(ctx, &q)
	q.mustReachTo = q.To != segment.Pos{}
	if q.Published {
		q.Origin.Term = 0
	}
	q.ownEnd = v.ownEnd(ctx, q.Origin)
	if !q.Published && !v.NeedsNoOwner(q.Origin) {
		mayEndEarly := q.Limit > 0 && !q.FromEnd && q.Filter == nil // the published rows can satisfy a limit
		if err := v.cannotQuery(q.Origin); err != nil && q.Origin.Err == nil && !mayEndEarly {
			return q.Origin, Failed(err)
		}
		q.Origin.Relayed = true
		if q.FromEnd { // a resumed read must not run on into newer rows
			q.Limit = min(cmp.Or(q.Limit, q.Tail), q.Tail)
		}
	}
	if onlyOwnerKnowsStart := q.Origin.Relayed && q.FromEnd; !onlyOwnerKnowsStart {
		err := v.prepare(ctx, &q)
		if errors.Is(err, errStop) {
			return q.Origin, func(func(Row, error) bool) {}
		}
		if err != nil {
			return q.Origin, Failed(err)
		}
	}
	return q.Origin, v.Rows(ctx, q)
}

// Failed yields only an error.
func Failed(err error) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) { yield(Row{}, err) }
}

// prepare finds the start of a read from the end, and refuses a range that a rebuild may have left
// incomplete. It returns errStop if the range is empty.
func (v *View) prepare(ctx context.Context, q *Query) error {
	q.prepared = true
	if !q.Raw {
		if err := v.confirmPublished(ctx, q); err != nil {
			return err
		}
	}
	if q.FromEnd {
		end, err := v.SeekEnd(ctx, q.Stream, &q.Range, false)
		if err != nil {
			return err
		}
		if end.BeforeOpen && q.Tail > 0 && q.OnOpen != nil {
			q.OnOpen(OpenTransaction{})
		}
		if end.Rows == 0 {
			return errStop
		}
		q.FromEnd, q.Limit = false, min(cmp.Or(q.Limit, end.Rows), end.Rows)
	}
	if q.Raw {
		return nil
	}
	return v.CheckLosses(ctx, q)
}

// prepare precedes the first row that is read in this process. An owner makes the same checks for its own rows.
func (r *Read) prepare(ctx context.Context) error {
	if r.q.prepared || r.advanced {
		return nil
	}
	if err := r.view.prepare(ctx, &r.q); err != nil {
		return err
	}
	r.seek()
	return nil
}

// Run passes each row to out, which must copy what it keeps. It returns nil once out has returned false.
func (r *Read) Run(ctx context.Context, out func(*Row) bool) error {
	r.began, r.out = time.Now(), out
	defer r.mode.stopWatching()
	for {
		r.beginRound()
		err := r.mode.endRound(ctx, r.round(ctx))
		if errors.Is(err, errNextRound) {
			continue
		}
		if errors.Is(err, errStop) {
			return nil
		}
		r.content.Report()
		return err
	}
}

// round reads as far as one source allows. It returns nil if the read is complete.
func (r *Read) round(ctx context.Context) error {
	if err := r.mode.startRound(ctx); err != nil {
		return err
	}
	var err error
	switch at := r.chooseOwner(ctx); {
	case at.Term != 0:
		err = r.mode.readLog(ctx, at)
	case at.Owner != "":
		err = r.mode.readOwner(ctx, at)
	default:
		return r.mode.readWithoutOwner(ctx, nil)
	}
	if failure, ok := errors.AsType[ownerFailure](err); ok {
		return r.mode.readWithoutOwner(ctx, failure.cause)
	}
	return err
}

func (*Read) startRound(context.Context) error { return nil }
func (*Read) stopWatching()                    {}

func (r *Read) endRound(ctx context.Context, err error) error {
	return r.skipMissing(r.continueAfter(r.verifyRound(ctx, err)))
}

// verifyRound makes a round without rows report a fork too.
func (r *Read) verifyRound(ctx context.Context, err error) error {
	if errors.Is(err, errStop) || errors.Is(err, errNextRound) {
		return err
	}
	return cmp.Or(r.verify(ctx), err)
}

// continueAfter handles the errors with which a Kafka transaction ends a round.
func (r *Read) continueAfter(err error) error {
	callerRereads := r.q.Prefix != nil && r.q.Prefix.BeforePlans != nil
	switch {
	case errors.Is(err, ErrReread) && !callerRereads:
		return errNextRound
	case errors.Is(err, errOpen):
		return r.stopAtOpen()
	}
	return err
}

// chooseOwner is the choice of source. It returns an origin with a term for this process's disk,
// one with an address for another writer, and otherwise neither.
func (r *Read) chooseOwner(ctx context.Context) Origin {
	v := r.view
	if r.q.Published {
		return Origin{}
	}
	if r.q.Local || r.q.Cursor != nil || r.q.Follow != nil {
		// A read that can wait prefers an owner even if the mirror has all rows, because it delivers them sooner.
		at := Origin{Chain: r.chain, Term: v.LogOf(r.chain).Term}
		if at.Term == 0 && !r.q.Local {
			at.Owner = v.recentOwner(ctx, r.chain)
		}
		return at
	}
	if r.origin == (Origin{}) {
		r.origin = v.locate(ctx, &r.q)
	}
	if r.origin.Term == 0 && (v.NeedsNoOwner(r.origin) || r.cannotQuery(r.origin) != nil) {
		return Origin{}
	}
	return r.origin
}

// readWithoutOwner reads the bucket and the mirror, and decides whether that completes the read.
// failure is why the owner's rows could not be read in this round, or nil if it was not tried.
func (r *Read) readWithoutOwner(ctx context.Context, failure error) error {
	tried, isCursor := r.origin, r.q.Cursor != nil
	if failure != nil || isCursor {
		r.origin = r.view.locate(ctx, &r.q) // before the rows, so that an upload in between hides none
	}
	needsNoCheck := r.q.Published || r.q.Local
	if needsNoCheck || r.origin.Term == 0 && r.view.NeedsNoOwner(r.origin) {
		if err := r.readBucket(ctx); err != nil {
			return err
		}
		return r.source.finish(ctx, nil)
	}
	if cameHere := r.origin.Term != 0 && tried.Term == 0; cameHere && !isCursor {
		return errNextRound
	}
	// A cursor's owner may be about to be replaced after any failure.
	moved := isCursor || Moved(failure) || r.origin.Owner != tried.Owner
	hasOwner := r.origin.Term != 0 || r.cannotQuery(r.origin) == nil
	retries := moved && hasOwner && time.Since(r.began) < r.view.HoldLimit()
	if isCursor || !retries {
		if err := r.readBeforeOwner(ctx); err != nil {
			return err
		}
	}
	if retries {
		return r.pause(ctx)
	}
	return cmp.Or(context.Cause(ctx), r.origin.Err, r.incomplete(tried, failure))
}

func (r *Read) readBucket(ctx context.Context) error {
	if err := r.prepare(ctx); err != nil {
		return err
	}
	r.enterHistory(0)
	return r.source.readBucket(ctx)
}

// pause precedes a round that looks for the owner again.
func (r *Read) pause(ctx context.Context) error {
	pause := movePoll
	if r.q.Cursor != nil {
		pause = r.view.Poll / 4
	}
	return cmp.Or(wakeup.Sleep(ctx, pause), errNextRound)
}

// incomplete explains why the rows of the latest origin are missing.
func (r *Read) incomplete(tried Origin, failure error) error {
	if r.origin.Unconfirmed != nil {
		return r.origin.Unconfirmed
	}
	shard := r.origin.Chain.Shard
	if r.q.Cursor != nil { // it has no weaker form
		return fmt.Errorf("%w: the writer of shard %d cannot be asked, so its newest rows may be missing; retry, or see strandline status", ErrUnpublished, shard)
	}
	sameOwnerFailed := failure != nil && !Moved(failure) && r.origin.Owner == tried.Owner
	if err := r.cannotQuery(r.origin); err != nil && !sameOwnerFailed {
		return err
	}
	err := &IncompleteError{Shard: shard, why: fmt.Sprintf("its writer at %s could not be asked: %v", tried.Owner, failure)}
	if sameOwnerFailed {
		err.Unreachable = tried.Owner
	}
	return err
}

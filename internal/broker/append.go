package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Append is one stream's rows. They get consecutive seqs, and all or none are acknowledged.
type Append struct {
	Stream string
	// Rows with the time localtier.NoTime get the owner's time. The broker keeps none of their bytes.
	Rows []segment.Row
	Ack  localtier.Ack
	// Producer or Key makes the append safe to repeat.
	Producer localtier.Producer
	Key      string
	// Unique promises that Producer's sequence is never used for other rows, which saves their digest.
	Unique bool
	// Request names the request of a Producer that makes only this append; see localtier.AppendOptions. A Key is one too.
	Request string
	// IfLast is a condition, as in localtier.AppendOptions.
	IfLast string
	// ConfirmLater leaves the acknowledgement to Session.Confirm, as in localtier.AppendOptions.
	ConfirmLater bool

	namespace string // of the caller's producers and keys
	account   *access.Account
	charged   int64 // the bytes that were taken from the account's append rate
}

// Limited reports whether the caller is limited to some streams or to a rate, so that the owner needs its token.
func (a *Append) Limited() bool { return a.namespace != "" || a.account.Quota().AppendRate > 0 }

// CallerName returns the name of the caller's token, or "".
func (a *Append) CallerName() string { return a.account.Name() }

func (a *Append) repeatable() bool { return a.Key != "" || a.Producer.ID != "" }

// CheckWriter returns the error for any append to a stream if this process has no writer. It names
// the stream's owner where there is one.
func (e *epoch) CheckWriter(ctx context.Context, stream string) error {
	if e.writer != nil {
		return nil
	}
	if err := segment.CheckStream(stream); err != nil {
		return err
	}
	return cmp.Or(e.redirectAppend(ctx, stream), ErrReadOnly)
}

// Append stores rows at their stream's owner, and returns once they are as durable as a.Ack asks.
// It checks the append, charges it to the caller, and routes it. The owner's localtier.appendPipeline has the other steps.
func (s *Session) Append(ctx context.Context, a Append) (localtier.Result, error) {
	r, err := s.Rights(access.Append)
	if err != nil {
		return localtier.Result{}, err
	}
	if err := s.checkAppend(ctx, r, &a); err != nil {
		return localtier.Result{}, err
	}
	account := s.Account()
	if err := admitBytes(ctx, account, s.assign(account, &a)); err != nil {
		return localtier.Result{}, err
	}
	a.namespace = namespace.ForPrefixes(r.Streams)
	return s.appendAtOwner(ctx, &a)
}

// checkAppend refuses an append before anything is charged or sent.
func (s *Session) checkAppend(ctx context.Context, r access.Rights, a *Append) error {
	if err := s.CheckStream(r, access.Append, a.Stream); err != nil {
		return err
	}
	if err := s.CheckWriter(ctx, a.Stream); err != nil {
		return err
	}
	return s.checkAttributes(ctx, a)
}

func (s *Session) appendAtOwner(ctx context.Context, a *Append) (localtier.Result, error) {
	owned := s.Owns(s.ChainOf(a.Stream))
	if !owned && s.Forwards() {
		return s.deliverAppend(ctx, *a)
	}
	if !owned && s.peers != nil { // the writer would need the catalog to name the owner
		err := s.redirectAppend(ctx, a.Stream)
		if errors.Is(err, localtier.ErrNotOwner) && !s.redirectsHere(err) {
			a.refund()
			return localtier.Result{}, s.finalError(a, err)
		}
	}
	res, err := s.appendHere(ctx, a)
	if s.followsShard(err) {
		return s.deliverAppend(ctx, *a)
	}
	return res, s.finalError(a, err)
}

// followsShard reports whether an append that this writer refused is to be delivered to the shard's next owner.
func (s *Session) followsShard(err error) bool {
	if err == nil || !chainread.Moved(err) || s.caller.Forwarding == ForwardDone {
		return false
	}
	return s.Forwards() || s.redirectsHere(err)
}

// finalError lets the writer that forwarded an append look for the owner itself.
func (s *Session) finalError(a *Append, err error) error {
	if err != nil && s.caller.Forwarding == ForwardDone && chainread.Moved(err) {
		return &localtier.NotOwnerError{Shard: s.ChainOf(a.Stream).Shard}
	}
	return err
}

func (s *Session) deliverAppend(ctx context.Context, a Append) (res localtier.Result, err error) {
	err = s.Deliver(ctx, Delivery{
		Chain:      func(s *Session) segment.Chain { return s.ChainOf(a.Stream) },
		Repeatable: a.repeatable(),
		Appends:    true,
		Local: func(s *Session) (err error) {
			res, err = s.appendHere(ctx, &a)
			return err
		},
		Remote: func(ctx context.Context, owner string) (err error) {
			res, err = s.peers.remote.Append(ctx, owner, s.caller, &a)
			s.peers.noteResult(ctx, owner, err)
			return err
		},
	})
	return res, err
}

func (e *epoch) appendHere(ctx context.Context, a *Append) (localtier.Result, error) {
	done, err := e.awaitTurnOf(ctx, a, nil, nil)
	if err != nil {
		a.refund()
		return localtier.Result{}, err
	}
	defer done()
	res, err := e.writer.AppendWith(ctx, a.Stream, a.Rows, a.options())
	a.settleCharge(&res, err)
	return res, a.explain(err)
}

// options leaves missing times to the writer, which needs to see them to verify a retry.
func (a *Append) options() localtier.AppendOptions {
	request := a.request()
	o := localtier.AppendOptions{Ack: a.Ack, Producer: a.Producer, Keyed: a.Unique || request != "", ExactTimes: true, IfLast: a.IfLast, ReportRepeat: true}
	o.ConfirmLater, o.MayRepeat = a.ConfirmLater, !a.repeatable()
	if a.Key != "" {
		o.Producer = ProducerOfKey(a.Stream, a.Key, a.Rows)
	}
	if o.Producer.ID != "" {
		o.Request = request
	}
	o.Producer.ID = storedProducer(a.namespace, o.Producer.ID)
	return o
}

// request returns what identifies the append's request, or "" if its producer may make other appends.
func (a *Append) request() string {
	if a.Key != "" || a.Producer.Sequence != 1 {
		return a.Key
	}
	return cmp.Or(a.Request, namespace.OneTimeRequest(a.Producer.ID))
}

// explain restates the writer's error in terms of the caller's key or producer.
func (a *Append) explain(err error) error {
	switch {
	case err == nil:
	case a.Key != "" && errors.Is(err, localtier.ErrRetryUnverifiable):
		err = fmt.Errorf("%w, or the stream's rows were deleted since its first use: nothing was appended; to store these rows, use a new key", ErrKeyReused)
	case a.Key != "" && errors.Is(err, localtier.ErrSequence):
		err = fmt.Errorf("%w: nothing was appended: retry with the original rows, or use a new key for these rows", ErrKeyReused)
	case a.namespace != "" && errors.Is(err, localtier.ErrSequence):
		err = withCallersName(err, a.Producer.ID)
	case !a.repeatable() && errors.Is(err, localtier.ErrCondition):
		// Equal rows do not identify a retry: two callers may send the same bytes to take a lock.
		err = fmt.Errorf("%w; if this was a retry, an earlier attempt may have succeeded: to retry safely, send the same Idempotency-Key with every attempt", err)
	}
	return err
}

package broker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Delivery is one request on its way to a shard's owner.
type Delivery struct {
	// Chain returns the request's chain in a session's epoch.
	Chain func(*Session) segment.Chain
	// Local serves the request in this process.
	Local func(*Session) error
	// Remote sends it to an owner, with the errors of a Remote. If it passes the response to a change
	// on by itself, it must call NoteChange first.
	Remote func(ctx context.Context, owner string) error
	// Repeatable allows sending it again after a lost response.
	Repeatable bool
	// Fallback tries Local when there is no reachable owner; the catalog and bucket may be enough.
	Fallback bool
	// Appends means that it appends rows or confirms them, which an owner can do without the catalog.
	Appends bool
	// Deletes means that it deletes a stream, and so must not be left waiting at a frozen owner.
	Deletes bool
}

// Deliver runs a request here or at its shard's owner, and retries while the shard moves. Append
// and Flush use it. A protocol can use it to relay other requests unchanged.
func (s *Session) Deliver(ctx context.Context, d Delivery) error {
	switch {
	case s.caller.Forwarding == ForwardDone:
		if c := d.Chain(s); !s.mayServe(ctx, &d, c) || d.Local(s) != nil {
			return &localtier.NotOwnerError{Shard: c.Shard}
		}
		return nil
	case !s.Forwards():
		return s.acrossHandover(ctx, func() error { return d.Local(s) })
	}
	return s.peers.deliver(ctx, s.caller, &d)
}

// NoteChange records that an owner responded to a relayed request that may have changed its shard.
func (b *Broker) NoteChange(ctx context.Context, owner string) { b.peers.noteChange(ctx, owner) }

func (d *Delivery) retries(failed *UnreachableError) bool {
	return failed != nil && !failed.Redirect && (!failed.Sent || d.Repeatable)
}

func (p *peers) deliver(ctx context.Context, caller Caller, d *Delivery) error {
	began := time.Now()
	var unanswered error // of an attempt that may have been applied
	for maxAge := ownerTTL; ; maxAge = holdPoll {
		s := p.broker.As(caller)
		c := d.Chain(s)
		owner, err := p.attempt(ctx, s, d, maxAge)
		failed, _ := errors.AsType[*UnreachableError](err)
		if !chainread.Moved(err) && !d.retries(failed) {
			p.mu.Lock()
			delete(p.outages, c)
			p.mu.Unlock()
			return err
		}
		if failed != nil && failed.Sent {
			unanswered = failed
		}
		waited := !p.holds(c, owner) || time.Since(began) > s.Delays().ForBoth(2*s.opts.Hold)
		if waited || wakeup.Sleep(ctx, holdPoll) != nil {
			if errors.Is(err, localtier.ErrNotOwner) {
				err = p.unserved(c, owner)
			}
			if failed, ok := errors.AsType[*UnreachableError](err); ok {
				failed.Undelivered = unanswered == nil
			}
			return cmp.Or(unanswered, err)
		}
	}
}

func (p *peers) attempt(ctx context.Context, s *Session, d *Delivery, maxAge time.Duration) (owner string, err error) {
	c := d.Chain(s)
	if s.mayServe(ctx, d, c) || uint32(c.Shard) >= s.shards || c.Epoch < s.number || p.spares(ctx, c) {
		err := d.Local(s)
		// A replaced owner can learn of its successor before it stops.
		replaced := errors.Is(err, localtier.ErrNotOwner)
		released := !replaced && d.Appends && chainread.Moved(err) && s.Owns(c) && !s.serves(ctx, c)
		if !replaced && !released {
			return "", err
		}
	}
	if owner, err = p.owner(ctx, c, maxAge); err != nil {
		return "", err
	}
	switch {
	case owner == "":
		err = localtier.ErrNotOwner
	case p.silent(ctx, owner):
		err = &UnreachableError{Owner: owner, Cause: errOwnerSilent}
	default:
		watched, stop := p.whileOwner(ctx, c, owner)
		defer stop()
		if d.Deletes {
			err = p.sendDelete(watched, owner, d.Remote)
		} else {
			err = d.Remote(watched, owner)
		}
	}
	var failed *UnreachableError
	if !d.Fallback || owner != "" && (!errors.As(err, &failed) || failed.Sent && !d.Repeatable) {
		return owner, err
	}
	if now, lookupErr := p.owner(ctx, c, 0); lookupErr != nil || now != owner && now != "" || p.superseded(c) {
		return owner, localtier.ErrNotOwner
	}
	s.fallback = true
	if failed != nil {
		s.NoteUnreachable(owner, failed.Cause)
	}
	if localErr := d.Local(s); !chainread.Moved(localErr) {
		return owner, localErr
	}
	return owner, err
}

// serves reports whether this writer has a chain and has not released it at the end of its epoch.
func (b *Broker) serves(ctx context.Context, c segment.Chain) bool {
	return b.LogOf(c).disk().Serves(ctx)
}

// mayServe is serves for a delivery. That needs a confirmed claim, so an append is left to the writer's own checks.
func (b *Broker) mayServe(ctx context.Context, d *Delivery, c segment.Chain) bool {
	if d.Appends {
		return b.Owns(c)
	}
	return b.serves(ctx, c)
}

// redirectsHere reports whether err names this writer as the owner. The catalog names an automatic
// writer just before it serves a shard, and just after it has released one.
func (b *Broker) redirectsHere(err error) bool {
	refusal, ok := errors.AsType[*localtier.NotOwnerError](err)
	return ok && b.Automatic() && refusal.Owner == b.opts.AutoAddress
}

// acrossHandover repeats try while it would redirect the client to this writer.
func (b *Broker) acrossHandover(ctx context.Context, try func() error) error {
	for began := time.Now(); ; {
		if err := try(); !b.redirectsHere(err) {
			return err
		}
		if time.Since(began) > b.Delays().ForBoth(HoldTime) || wakeup.Sleep(ctx, holdPoll) != nil {
			return &UnreachableError{Cause: errors.New("the shard's handover has not finished"), Undelivered: true}
		}
	}
}

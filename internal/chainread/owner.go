package chainread

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Owners reaches the other writers with one caller's credentials, which they check again.
type Owners interface {
	// Read starts a read at an owner. It ends if the owner falls silent or loses the chain.
	Read(ctx context.Context, owner string, read RemoteRead) (Upstream, error)
	// Recent returns the address that a chain's owner had a moment ago, or "".
	Recent(ctx context.Context, c segment.Chain) string
}

// RemoteRead selects rows at their owner.
type RemoteRead struct {
	Stream string // empty for all streams of Chain
	Chain  segment.Chain
	Prefix *string // limits a read of Chain to some streams
	Range  Range   // without Start, Filter and Published
	Follow bool
	// Wait, with Prefix, selects View.ServeCursor.
	Wait *time.Duration
}

// Upstream is an owner's response to a RemoteRead.
type Upstream interface {
	Start() Start
	// Next waits for the next row. It returns io.EOF at the end of a complete read. That also
	// matches ErrOpenTransaction if the read stopped at one.
	Next() (Row, error)
	// Buffered reports whether another row has begun to arrive.
	Buffered() bool
	Close()
}

// Start describes the beginning of a follow, or of an owner's response.
type Start struct {
	Origin
	// Resume is set if the broker chose the position, for Range.FromEnd. A client that reconnects
	// before its first row must use it: repeating the request would skip the rows appended meanwhile.
	// Only its From and Start are set.
	Resume *Range
}

// recentOwner returns "" if the chain has no owner with an address, or the view asks none.
func (v *View) recentOwner(ctx context.Context, c segment.Chain) string {
	if v.Owners == nil {
		return ""
	}
	return v.Owners.Recent(ctx, c)
}

// cannotQuery returns why the local rows of a chain cannot be requested from its owner, or nil.
func (v *View) cannotQuery(o Origin) error {
	because := func(why string) error {
		return cmp.Or[error](o.Unconfirmed, &IncompleteError{Shard: o.Chain.Shard, why: why})
	}
	switch {
	case o.Err != nil:
		return o.Err
	case !o.Leased:
		return because("its writer stopped before it uploaded them; restart that writer")
	case o.Owner == "":
		return because("its writer has no address, so it is probably a program that embeds Strandline; read through that program")
	case v.OwnerFailed:
		return because("its writer at " + o.Owner + " cannot be reached; see strandline status")
	case v.Owners == nil:
		return because("only its writer at " + o.Owner + " can serve them; read from there")
	}
	return nil
}

func (r *Read) cannotQuery(o Origin) error {
	view := *r.view
	view.OwnerFailed = view.OwnerFailed || r.q.Prefix != nil && slices.Contains(r.q.Prefix.Unreachable, o.Owner)
	return view.cannotQuery(o)
}

// readBeforeOwner delivers what this process can read of a selection whose last rows only an owner has.
func (r *Read) readBeforeOwner(ctx context.Context) error {
	if r.q.FromEnd && !r.advanced { // only the owner knows which rows are the last
		return nil
	}
	err := r.readBucket(ctx)
	ownerMayHaveIt := r.q.Stream != "" && !r.advanced && IsAbsent(err)
	if err != nil && !ownerMayHaveIt {
		return err
	}
	if r.reachedEnd() {
		return errStop
	}
	return nil
}

// readOwner delivers the published rows, and asks another writer only for the rest.
func (r *Read) readOwner(ctx context.Context, at Origin) error {
	if !r.publishedRead && r.q.Cursor == nil {
		if err := r.readBeforeOwner(ctx); err != nil {
			return err
		}
		r.publishedRead, r.began = true, time.Now() // the wait for a moving shard starts here
	}
	up, err := r.view.Owners.Read(ctx, at.Owner, r.remoteRead(at.Chain))
	if err != nil {
		return r.ownerError(err)
	}
	defer up.Close()
	start := up.Start()
	if start.Term == 0 { // it responded without its disk
		return ownerFailure{localtier.ErrNotOwner}
	}
	if r.q.Cursor != nil {
		return r.readOwnerPage(ctx, up)
	}
	r.enterHistory(start.Term)
	return r.readOwnerRows(ctx, up)
}

// ownerError passes on an owner's refusal of a whole stream or shard, which is the response that the client would have got there.
// For a prefix, the bucket and the mirror report a lasting failure in their own terms.
func (r *Read) ownerError(err error) error {
	if _, refused := errors.AsType[*OwnerError](err); refused && r.q.Prefix == nil {
		return err
	}
	return ownerFailure{err}
}

// remoteRead selects the rest of the read.
func (r *Read) remoteRead(chain segment.Chain) RemoteRead {
	read := RemoteRead{Stream: r.q.Stream, Chain: chain}
	if p := r.q.Prefix; p != nil {
		read.Prefix, read.Range = &p.Name, Range{From: r.next, Since: r.q.Since}
		if r.q.Cursor != nil {
			read.Range.Since, read.Wait = time.Time{}, new(r.ownerWait())
		}
		return read
	}
	rest := r.q.Range
	rest.Limit, rest.Filter = r.sourceLimit(), nil
	if r.advanced {
		rest.From, rest.Token, rest.FromEnd, rest.Tail = r.last.Pos().Next(), nil, false, 0
		if r.last.Term != 0 {
			rest.Token = new(r.last)
		}
	}
	read.Range = rest
	return read
}

func (r *Read) readOwnerRows(ctx context.Context, up Upstream) error {
	r.fromOwner = true
	defer func() { r.fromOwner = false }()
	if r.holdsStreams() {
		// The owner does not say which streams it ended at an open transaction. So if it fails, the next
		// source starts where it did, and omits the rows that were relayed.
		defer func(from segment.Pos) { r.next = from }(r.next)
		if r.relayed == nil {
			r.relayed = map[string]segment.Seq{}
		}
	}
	start := up.Start()
	var row Row // a variable in the loop would be allocated for each row
	for !r.reachedEnd() {
		var err error
		if row, err = up.Next(); err != nil {
			return r.endOfResponse(err)
		}
		row.Term = cmp.Or(row.Term, row.ShardRow.Term, start.TermIn(row.Epoch))
		if r.q.Origin.Relayed { // the client was told no term, so each row needs its token
			row.ShardRow.Term = row.Term
		}
		if err := r.offer(ctx, &row); err != nil {
			return err
		}
		if r.relayed != nil {
			r.relayed[row.Stream] = max(r.relayed[row.Stream], row.Seq)
		}
	}
	return nil
}

func (r *Read) endOfResponse(err error) error {
	switch {
	case !errors.Is(err, io.EOF):
		return r.ownerError(err)
	case errors.Is(err, ErrOpenTransaction):
		r.open = OpenTransaction{}
		return errOpen
	}
	return nil
}

package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// completeRead makes a read of a stream or shard return every acknowledged row, or fail. If another
// process may have local rows, it reads the published ones here and asks that owner only for the rest.
type completeRead struct {
	*Session
	stream string // empty for a shard
	locate func() Origin
	here   func(Origin, Range) iter.Seq2[Row, error]

	rest    Range // what remains to be read
	yield   func(Row, error) bool
	yielded bool
	done    bool // the caller wants no more rows
}

func (c completeRead) start(ctx context.Context, r Range) (Origin, iter.Seq2[Row, error]) {
	origin := c.locate()
	if r.Published {
		origin.Term = 0
	}
	if r.Published || c.needsNoOwner(origin) {
		return origin, c.here(origin, r)
	}
	// Unless the published rows can satisfy a limit, the failure comes before the first row.
	mayEndEarly := r.Limit > 0 && !r.FromEnd
	if err := c.cannotAsk(origin); err != nil && origin.err == nil && !mayEndEarly {
		return origin, failed(err)
	}
	if r.FromEnd { // a resumed read must not run on into newer rows
		r.Limit = min(cmp.Or(r.Limit, r.Tail), r.Tail)
	}
	origin.Relayed = true
	return origin, func(yield func(Row, error) bool) {
		read := c
		read.rest, read.yield = r, yield
		if err := read.run(ctx, origin); err != nil && !read.done {
			yield(Row{}, err)
		}
	}
}

// needsNoOwner reports whether this process has all rows that a read should return.
func (b *Broker) needsNoOwner(o Origin) bool { return o.Complete() || b.indexed }

func (c *completeRead) run(ctx context.Context, origin Origin) error {
	if !c.rest.FromEnd { // only the owner knows which rows are the last
		published := c.rest
		published.Published = true
		err := c.deliver(c.here(origin, published))
		ownerMayHaveIt := !c.yielded && c.stream != "" && IsAbsent(err)
		if err != nil && !ownerMayHaveIt {
			return err
		}
		if c.done || c.StoppedAtTransaction() {
			return nil
		}
	}
	for began := time.Now(); ; {
		if err := c.cannotAsk(origin); err != nil {
			return err
		}
		err := c.askOwner(ctx, origin)
		if _, refused := errors.AsType[*OwnerError](err); err == nil || refused {
			return err
		}
		asked := origin
		// An owner that has stopped or handed the shard over has published its rows.
		if origin = c.locate(); origin.Complete() {
			return c.deliver(c.here(origin, c.rest))
		}
		moving := Moved(err) || origin.Owner != asked.Owner
		if !moving || time.Since(began) > c.HoldLimit() {
			return cmp.Or(context.Cause(ctx), origin.err, ownerNeeded(asked, fmt.Sprintf("its writer at %s could not be asked: %v", asked.Owner, causeOf(err))))
		}
		if err := wakeup.Sleep(ctx, holdPoll); err != nil {
			return err
		}
	}
}

// causeOf drops the advice of an *UnreachableError, which is for requests that change something.
func causeOf(err error) error {
	if failed, ok := errors.AsType[*UnreachableError](err); ok {
		return failed.Cause
	}
	return err
}

func (c *completeRead) askOwner(ctx context.Context, origin Origin) error {
	owner := strings.TrimSuffix(origin.Owner, "/")
	if c.peers.silent(ctx, owner) {
		return errOwnerSilent
	}
	watched, stop := c.peers.whileOwner(ctx, origin.Chain, owner)
	defer stop()
	up, err := c.peers.remote.Read(watched, owner, c.caller, RemoteRead{Stream: c.stream, Chain: origin.Chain, Range: c.rest})
	if err != nil {
		return err
	}
	defer up.Close()
	start := up.Start()
	if start.Term == 0 { // it responded without its disk
		return localtier.ErrNotOwner
	}
	for {
		row, err := up.Next()
		if errors.Is(err, ErrOpenTransaction) {
			c.stoppedAtOpen.Store(true)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		row.Term = cmp.Or(row.Term, start.termIn(row.Epoch))
		row.ShardRow.Term = row.Term // the response's header has no term, so each row needs its token
		if !c.emit(row) {
			return nil
		}
	}
}

func (c *completeRead) deliver(rows iter.Seq2[Row, error]) error {
	for row, err := range rows {
		if err != nil || !c.emit(row) {
			return err
		}
	}
	return nil
}

// emit yields a row, and reports whether the read continues.
func (c *completeRead) emit(row Row) bool {
	r := &c.rest
	c.yielded = true
	c.done = !c.yield(row, nil) || r.Limit == 1
	r.From, r.Token, r.Limit = segment.Pos{Epoch: row.Epoch, Seq: row.Seq + 1}, nil, max(r.Limit-1, 0)
	r.FromEnd, r.Tail = false, 0
	if row.Term != 0 {
		r.Token = new(row.Token())
	}
	reachedEnd := r.To != (segment.Pos{}) && r.To.Less(r.From)
	c.done = c.done || reachedEnd
	return !c.done
}

// cannotAsk returns why the session cannot get the local rows of a chain from its owner, or nil.
func (s *Session) cannotAsk(o Origin) error {
	switch {
	case o.err != nil:
		return o.err
	case !o.Leased:
		return ownerNeeded(o, "its writer stopped before it uploaded them; restart that writer")
	case o.Owner == "":
		return ownerNeeded(o, "its writer has no address, so it is probably a program that embeds Strandline; read through that program")
	case s.fallback:
		return ownerNeeded(o, "its writer at "+o.Owner+" cannot be reached; see strandline status")
	case !s.asksOwners():
		return ownerNeeded(o, "only its writer at "+o.Owner+" can serve them; read from there")
	}
	return nil
}

// weakerRead ends the error of a read that would omit acknowledged rows.
const weakerRead = "to read without those rows, use published=true, --published or the Published option"

func ownerNeeded(o Origin, why string) error {
	return fmt.Errorf("%w: shard %d: %s; %s", ErrUnpublished, o.Chain.Shard, why, weakerRead)
}

// unlessIncomplete ends a pull with an error if it has fewer rows than its limit, and an owner may have more.
func (s *Session) unlessIncomplete(origin Origin, limit int, rows iter.Seq2[Row, error]) iter.Seq2[Row, error] {
	if s.needsNoOwner(origin) {
		return rows
	}
	return func(yield func(Row, error) bool) {
		count := 0
		for row, err := range rows {
			if count == 0 && IsAbsent(err) { // its owner may have it
				break
			}
			if count++; !yield(row, err) || err != nil || count == limit {
				return
			}
		}
		if !s.StoppedAtTransaction() {
			yield(Row{}, cmp.Or(origin.err, fmt.Errorf("%w: the writer of shard %d cannot be asked, so the cursor may not have reached the end; retry, or see strandline status",
				ErrUnpublished, origin.Chain.Shard)))
		}
	}
}

func ownersNeeded(shards []segment.Shard) error {
	return fmt.Errorf("%w: the writers of shards %v could not be asked; see strandline status; %s", ErrUnpublished, shards, weakerRead)
}

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

// reading is one range over rows: one answer after another, each behind the last row.
type reading struct {
	*Client
	q      call
	follow bool
	owner  bool   // follow at the shard's owner
	went   string // the owner that was gone to last
	limit  int    // rows; 0: none
	pulls  bool   // the rows behind a cursor: asked for again, they begin where they began

	pinned    bool // the server chose the start; see pinStart
	published bool // see ReadOptions.Published

	yield func(Row, error) bool
	over  bool // the caller's loop ended, or the limit is met

	last   Row    // delivered
	passed string // the position of a later row that the filter has omitted, if any
	rows   int    // delivered
	moved  bool
	quiet  time.Time // since when nothing came; zero: something just did
	wait   backoff
}

func (r *reading) run(ctx context.Context) error {
	for {
		r.ask()
		a, err := r.do(ctx, &r.q)
		if r.restartAtFork(err) {
			continue
		}
		if p, ok := errors.AsType[*Problem](err); ok && (errors.Is(p, ErrNoStream) || errors.Is(p, ErrDeleted)) {
			if r.prefersOwner(p.origin) && r.toOwner(p.origin.owner, p.Server) { // it may have the stream's first rows
				continue
			}
			return err
		}
		// A server asks the owner for rows itself, but not for an offset.
		needsOwner := errors.Is(err, ErrUnpublished) && (r.owner || r.q.query.Has(offsetParameter))
		if p, ok := errors.AsType[*Problem](err); ok && needsOwner && r.toOwner(p.origin.owner, p.Server) {
			continue
		}
		if err != nil {
			return err
		}
		from := originOf(a.header)
		if r.prefersOwner(from) && r.toOwner(from.owner, a.server) {
			a.close()
			continue
		}
		r.pinStart(a)
		r.pinEpoch(a)
		r.moved = false
		if err = r.deliver(ctx, a); r.restartAtFork(err) {
			continue
		}
		if r.over {
			return nil
		}
		if err == nil && !r.follow {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%s: %w", r.q.op, context.Cause(ctx))
		}
		pause, on := r.again(a, err)
		if !on {
			return fmt.Errorf("%s: %w", r.q.op, err)
		}
		if _, _, moved := r.last.Term.SplitShard(); moved && r.pulls {
			return nil // rows of another shard cannot be resumed by epoch; the next pull has the rest
		}
		r.log.Debug("resuming after the last row", "op", r.q.op, "server", a.server, "last", r.last.Position(), "err", err)
		r.tell(&r.q, err)
		if wakeup.Sleep(ctx, pause) != nil || ctx.Err() != nil {
			return fmt.Errorf("%s: %w", r.q.op, context.Cause(ctx))
		}
	}
}

// pinStart replaces a start relative to the end of the stream with the position that the server
// chose, so that reconnecting before the first row skips nothing.
func (r *reading) pinStart(a *answer) {
	if name, position, ok := strings.Cut(a.header.Get("Strandline-Resume"), "="); ok {
		r.startAt(name, position)
		r.pinned = true
	}
}

func (r *reading) startAt(name, position string) {
	r.passed = ""
	for _, old := range []string{"tail", "from", "after", offsetParameter} {
		r.q.query.Del(old)
	}
	if position != "" {
		r.q.query.Set(name, position)
	}
}

// restartAtFork reports whether a takeover dropped only rows before a pinned start. The caller
// has seen none of them, so the read continues with the new owner's first row.
func (r *reading) restartAtFork(err error) bool {
	var p *Problem
	if !r.pinned || r.last.Seq > 0 || !errors.As(err, &p) || p.Forked == nil {
		return false
	}
	token, err := segment.ParseToken(r.q.query.Get("after"))
	if err == nil {
		r.startAt("from", segment.Pos{Epoch: token.Epoch, Seq: *p.Forked}.String())
	}
	return err == nil
}

// ownerHeader names the shard's owner, if it is another process than the one that answers.
const ownerHeader = "Strandline-Owner"

// origin is what a response says about the rows that only the shard's owner has.
type origin struct {
	owner     string
	published bool // there are none
	cold      bool // the response lacks them
}

func originOf(h http.Header) origin {
	return origin{
		owner: h.Get(ownerHeader), published: h.Get("Strandline-Complete") == "true",
		cold: h.Get("Strandline-Served-By") == "non_owner_cold_load",
	}
}

// mayLackRows reports a response that only the owner can complete. A follow, or a pull that waits,
// gets the other rows later.
func (r *reading) mayLackRows(from origin) bool {
	waits := r.follow || r.q.query.Has("wait")
	return from.cold && !from.published && !r.published && !waits
}

func (r *reading) prefersOwner(from origin) bool {
	if r.owner {
		return r.follow || !from.published
	}
	return r.mayLackRows(from)
}

// toOwner reports whether to repeat the request at the owner. It tries each owner once.
func (r *reading) toOwner(owner, server string) bool {
	if r.published || owner == "" || owner == r.went {
		return false
	}
	r.went = owner
	base, err := trusted(owner, server)
	if err != nil || base == server {
		return false
	}
	r.remember(r.q.place, base)
	return true
}

// ask sets where the next answer begins.
func (r *reading) ask() {
	if r.pulls && r.rows > 0 { // a reshard must not move the rest of the pull to another epoch
		r.q.query.Set("epoch", strconv.FormatUint(uint64(r.last.Epoch), 10))
	}
	if r.limit > 0 && !r.pulls {
		r.q.query.Set("limit", strconv.Itoa(r.limit-r.rows))
	}
	if (r.last.Seq > 0 || r.passed != "") && !r.pulls {
		r.q.query.Del("from")
		r.q.query.Del("tail")
		r.q.query.Del(offsetParameter)
		r.q.query.Set("after", cmp.Or(r.passed, r.last.Position()))
	}
}

// again says whether to ask again after an answer that ended so, and after which pause.
func (r *reading) again(a *answer, err error) (time.Duration, bool) {
	var p *Problem
	switch {
	case errors.As(err, &p) && p.Status == http.StatusMisdirectedRequest:
		r.forgetPlace(r.q.place)
		if owner, err := trusted(p.Owner, a.server); err == nil {
			r.remember(r.q.place, owner)
		}
	case errors.As(err, &p) && errors.Is(p, ErrUnavailable):
	case err != nil && !errors.Is(err, ErrCut):
		return 0, false
	}
	if r.moved {
		r.wait, r.quiet = backoff{}, time.Time{}
	}
	switch {
	case p != nil && errors.Is(p, ErrUnavailable): // it answers: until the context ends
	case r.quiet.IsZero():
		r.quiet = time.Now()
	case time.Since(r.quiet) >= r.cfg.Patience:
		return 0, false
	}
	return r.wait.next(), true
}

// deliver passes an answer's rows on. nil: it ended whole.
func (r *reading) deliver(ctx context.Context, a *answer) error {
	defer a.close()
	silence := time.Duration(0)
	if r.follow {
		silence = r.cfg.Silence
	}
	in := newLines(a, silence)
	defer in.stop()
	defer r.reportOpenTransaction(&r.q, in)
	for {
		row, err := in.next()
		r.reportOmissions(&r.q, in)
		if errors.Is(err, errEnd) {
			return nil
		}
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if errors.Is(err, errBatchEnd) {
			r.passed, r.moved = in.batchEnd.Position, true
			continue
		}
		if errors.Is(err, errAlive) {
			r.moved = true
			continue
		}
		if err == nil {
			err = r.take(row)
		}
		if err != nil || r.over {
			return err
		}
	}
}

// take delivers a row that comes behind the last one.
func (r *reading) take(row Row) error {
	if r.rows > 0 && !r.last.Pos().Less(row.Pos()) {
		if r.pulls && !r.moved {
			return nil // asked for again, and delivered before
		}
		return fmt.Errorf("%w: row %s of %q after row %s", ErrOrder, row.Pos(), row.Stream, r.last.Pos())
	}
	r.last, r.passed, r.moved = row, "", true
	r.last.Row.Txn, r.last.Row.Payload, r.last.Kafka = nil, nil, nil
	r.rows++
	if !r.yield(row, nil) || r.rows == r.limit {
		r.over = true
	}
	return nil
}

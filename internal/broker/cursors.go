package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// Cursors returns a page of cursors, and q.After for the next page. Their lag includes the
// unpublished rows on this process's disk, or else the mirrored ones. With q.CatalogOnly it
// includes neither, so every process reports the same. It is an estimate if another process may have local rows.
func (s *Session) Cursors(ctx context.Context, q streamops.CursorQuery) (_ []streamops.CursorStatus, next string, _ error) {
	r, err := s.Rights(access.View)
	if err == nil && q.Stream != "" {
		err = s.CheckStream(r, access.View, q.Stream)
	}
	if err != nil {
		return nil, "", err
	}
	q.Prefixes, q.NameFilter = r.Streams, r.Cursors.Has
	if err := segment.CheckStream(q.Stream); err != nil && q.Stream != "" {
		return nil, "", err
	}
	if !q.CatalogOnly {
		q.CountPrefix = s.countPrefix // other writers need the caller's token
	}
	return s.CursorLags(ctx, q)
}

// preferOwner refers a request to the stream's owner, which has rows that are not uploaded yet.
// Without a live owner, any process that may change the catalog serves it.
func (e *epoch) preferOwner(ctx context.Context, stream string) error {
	if err := e.checkTrimmer(ctx, stream); errors.Is(err, ErrCannotDelete) {
		return ErrReadOnly
	} else if err != nil || e.writer == nil || e.StreamLog(stream).Exists() {
		return err
	}
	return e.localView().ServedElsewhere(ctx, stream)
}

// checkCursor returns nil if the caller may use a cursor, and this process should serve it.
func (s *Session) checkCursor(ctx context.Context, scope string, id streamops.CursorID) error {
	if err := cmp.Or(s.AuthorizeCursor(scope, id), id.Check()); err != nil {
		return err
	}
	return s.preferOwner(ctx, id.Stream)
}

// PullCursor yields up to r.Limit rows after a cursor, which is created if necessary and does not
// move, unless only aborted rows follow it. With r.From, it yields the rest of an interrupted pull
// instead. If there is no row, or no stream yet, it waits for one up to wait. A pull that does not
// wait ends with ErrUnpublished if it may have stopped before another process's local rows.
// Deleting the stream fails a pull only if that deletes an unacknowledged row.
func (s *Session) PullCursor(ctx context.Context, id streamops.CursorID, r Range, wait time.Duration) iter.Seq2[Row, error] {
	if err := s.checkCursor(ctx, access.Read, id); err != nil {
		return failed(err)
	}
	if err := s.checkUndone(ctx, id.Stream, lastSeen(r.From, r.Token)); err != nil {
		return failed(err)
	}
	if wait > 0 { // like a follow, it does not claim to have reached the end
		return s.cursorPull(ctx, id, r, r.From == segment.Pos{}).rows(ctx, wait)
	}
	origin := s.Origin(ctx, id.Stream) // before the rows, so that an upload in between hides none
	return s.rows.UnlessIncomplete(origin, r.Limit, s.cursorPull(ctx, id, r, false).rows(ctx, 0), s.StoppedAtTransaction)
}

// cursorPull saves the first read if it is likely to find nothing, and the owner can confirm that.
func (s *Session) cursorPull(ctx context.Context, id streamops.CursorID, r Range, likelyIdle bool) waitingPull {
	open := new(chainread.OpenTransaction)
	return waitingPull{Session: s, open: open, of: chainread.Selection{Stream: id.Stream}, pull: func() iter.Seq2[Row, error] {
		idle := likelyIdle && s.isIdle(ctx, id)
		likelyIdle = false
		if idle {
			return func(func(Row, error) bool) {}
		}
		return s.pullCursor(ctx, id, r, open)
	}}
}

// isIdle reports that no row follows a cursor, if the stream's owner can tell that cheaply.
func (b *Broker) isIdle(ctx context.Context, id streamops.CursorID) bool {
	log := b.StreamLog(id.Stream)
	if !log.Exists() {
		return false
	}
	first, _, err := log.Span(ctx) // before the catalog, which then has every row before first
	if err != nil {
		return false
	}
	next, stream, err := b.streams.CursorAndStream(ctx, id)
	if err != nil {
		return false
	}
	caughtUp := stream.Last == segment.Pos{} || stream.Last.Less(next)
	if next = segment.Later(next, log.pos(first)); !caughtUp || next.Epoch != log.chain.Epoch {
		return false
	}
	for row, err := range log.disk().Rows(ctx, id.Stream, next.Seq, 0) {
		if err != nil || row.Seq >= next.Seq {
			return false
		}
	}
	return true
}

func (s *Session) pullCursor(ctx context.Context, id streamops.CursorID, r Range, open *chainread.OpenTransaction) iter.Seq2[Row, error] {
	var opened streamops.Opened
	err := s.AuthorizeCursor(access.Read, id) // the token may have been revoked during the wait
	fromCursor := r.From == segment.Pos{}
	if err == nil && fromCursor {
		opened, err = s.streams.OpenCursor(ctx, id, func() error { return s.localView().CheckExists(ctx, id.Stream) })
		if r.From, r.Token = opened.From, opened.Token; opened.Created {
			err = s.record(ctx, event{eventCursorCreate, id.Stream, fmt.Sprintf("cursor %q created", id.Name)}, err)
		}
	}
	if err != nil {
		return failed(err)
	}
	q := s.unreadRows(ctx, id, r)
	q.OnOpen = func(o chainread.OpenTransaction) { *open = o }
	return s.recordPull(ctx, id, func(yield func(Row, error) bool) {
		read, empty := s.localView().NewRead(q), true
		err := read.Run(ctx, func(row *Row) bool {
			empty = false
			return yield(*row, nil)
		})
		// The cursor can be at the end of a stream that has no uploaded row yet.
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			yield(Row{}, err)
			return
		}
		if empty && fromCursor {
			s.skipAborted(ctx, id, opened, read.LastAborted())
		}
	})
}

// unreadRows selects a range for a cursor. The request has been sent to the owner if there is one.
func (e *epoch) unreadRows(ctx context.Context, id streamops.CursorID, r Range) chainread.Query {
	return chainread.Query{Stream: id.Stream, Range: r, Local: true, Shared: true, TermIn: e.termsOf(ctx, id.Stream)}
}

// recordPull stores the term of the rows before they are delivered, so that AckCursor can tell
// which row EPOCH.SEQ names after a takeover.
func (b *Broker) recordPull(ctx context.Context, id streamops.CursorID, rows iter.Seq2[Row, error]) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		var recorded segment.Epoch
		for row, err := range rows {
			if err == nil && row.Epoch != recorded && row.Term != 0 {
				recorded, err = row.Epoch, b.streams.RecordPull(ctx, id, row.Epoch, row.Term)
			}
			if !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// termsOf returns a function that gives the term for the tokens of a stream's rows in an epoch.
func (e *epoch) termsOf(ctx context.Context, stream string) func(segment.Epoch) segment.Term {
	terms := map[segment.Epoch]segment.Term{}
	if log := e.StreamLog(stream); log.Exists() {
		terms[log.chain.Epoch] = log.term
	}
	return func(number segment.Epoch) segment.Term {
		term, known := terms[number]
		if !known {
			// These rows are uploaded. If the lookup fails they have no token, and EPOCH.SEQ serves as one.
			if chain, err := e.rows.ChainIn(ctx, chainread.Selection{Stream: stream}, number); err == nil {
				if row, err := e.catalog.Chain(witness.Reading(ctx, chain), chain); err == nil {
					term = row.LastTerm
				}
			}
			terms[number] = term
		}
		return term
	}
}

// AckCursor advances a cursor past a row, and returns the cursor's next position. The cursor then
// also passes any aborted rows, erased rows or holes that end the stream or precede an open transaction.
func (s *Session) AckCursor(ctx context.Context, id streamops.CursorID, row Position) (segment.Pos, error) {
	next, err := s.ackRow(ctx, id, row)
	if err == nil && (s.mayHaveTransactions(ctx, id.Stream) || s.mayHaveHoles(ctx, id.Stream) || s.hasErasedFrom(ctx, id.Stream, next)) {
		s.skipTrailing(ctx, id)
	}
	return next, err
}

func (s *Session) ackRow(ctx context.Context, id streamops.CursorID, row Position) (next segment.Pos, err error) {
	if err := s.checkCursor(ctx, access.Read, id); err != nil {
		return next, err
	}
	if row.Bare || row.Seq == 0 { // a bare seq would be ambiguous after a reshard
		return next, fmt.Errorf("%w: give the token, or EPOCH.SEQ, of the last processed row", ErrInvalid)
	}
	last := segment.Token{Epoch: row.Epoch, Seq: row.Seq}
	if row.Token != nil {
		last = *row.Token
	}
	var localEnd segment.Token
	if log := s.StreamLog(id.Stream); log.Exists() {
		_, end, err := log.Span(ctx)
		if err != nil {
			return next, err
		}
		localEnd = log.token(max(end, 1) - 1)
	}
	if next, err = s.streams.Ack(ctx, id, last, localEnd); !errors.Is(err, catalog.ErrBeyondTip) {
		return next, err
	}
	return s.ackMirrored(ctx, id, last, err)
}

// ackMirrored acknowledges a row that was not published, if it is mirrored, stored or published by now.
func (s *Session) ackMirrored(ctx context.Context, id streamops.CursorID, last segment.Token, beyondTip error) (next segment.Pos, _ error) {
	if !s.Mirrors() && !s.catalog.Server().Separate() {
		return next, beyondTip
	}
	chain, err := s.rows.ChainIn(ctx, chainread.Selection{Stream: id.Stream}, last.Epoch)
	if errors.Is(err, ErrInvalid) {
		return next, beyondTip
	} else if err != nil {
		return next, err
	}
	if err := s.rows.ChainOrigin(ctx, chain).Unconfirmed; err != nil {
		return next, err
	}
	end, err := s.rows.MirroredEnd(ctx, chain)
	if err != nil {
		return next, err
	}
	return s.streams.Ack(ctx, id, last, end)
}

// ResetCursor creates or moves a cursor so that it continues at a position, and returns that
// position. The zero position is the first live row, and streamops.End follows the last.
func (s *Session) ResetCursor(ctx context.Context, id streamops.CursorID, to Position) (next segment.Pos, err error) {
	if err := s.checkCursor(ctx, access.Admin, id); err != nil {
		return next, err
	}
	if err := s.checkCurrent(ctx, id.Stream); err != nil {
		return next, err
	}
	if err := s.checkBareSeq(ctx, id.Stream, to.BareSeq()); err != nil {
		return next, err
	}
	paused, resume, err := s.pause(ctx, []string{id.Stream}, false) // the position may be that of an unpublished row
	if err != nil {
		return next, err
	}
	resume()
	if to.Pos == streamops.End {
		if err := s.checkEndKnown(ctx, id.Stream, paused); err != nil {
			return next, err
		}
		if to.Pos, err = s.publishedStableEnd(ctx, id.Stream); err != nil {
			return next, err
		}
	}
	if err := s.checkToken(ctx, id.Stream, to); err != nil {
		return next, err
	}
	next, err = s.streams.ResetCursor(ctx, id, to.Pos)
	err = s.record(ctx, event{eventCursorReset, id.Stream, fmt.Sprintf("cursor %q reset to %s", id.Name, next)}, err)
	if paused == nil && chainread.IsAny(err, catalog.ErrBeyondTip, catalog.ErrNotFound) {
		err = cmp.Or(s.checkAbsorbed(ctx, id.Stream), err)
	}
	if errors.Is(err, catalog.ErrNotFound) {
		err = fmt.Errorf("%w; check the name with strandline streams, or append a row first", chainread.NoStream(id.Stream))
	}
	return next, err
}

// checkEndKnown fails unless the catalog has every acknowledged row of a stream. A command has
// already tried the owner.
func (s *Session) checkEndKnown(ctx context.Context, stream string, paused pausedShards) error {
	h, err := s.streamHolder(ctx, stream, paused, s.recordedNoRows)
	switch {
	case err != nil:
		return err
	case h.state == heldHere:
		return nil
	case s.mayAsk(h) && s.role != RoleCommand:
		return h.referral(stream)
	case s.leavingEpoch(h):
		return errLeavingEpoch(h.chain.Shard)
	}
	if err := s.checkAbsorbed(ctx, stream); err != nil {
		return err
	}
	if h.state == heldByNobody {
		return nil
	}
	return fmt.Errorf("%w: the end of stream %q in shard %d is unknown, so the cursor was not moved: %s, or reset the cursor to a position",
		ErrUnpublished, stream, h.chain.Shard, h.obstacle())
}

// publishedStableEnd returns streamops.End, unless that could pass a row of an open transaction.
func (e *epoch) publishedStableEnd(ctx context.Context, stream string) (segment.Pos, error) {
	if !chainread.MayBePartition(stream) {
		return streamops.End, nil
	}
	st, err := e.catalog.Stream(ctx, stream)
	if errors.Is(err, catalog.ErrNotFound) {
		return streamops.End, nil // the reset reports it
	} else if err != nil {
		return segment.Pos{}, err
	}
	open, _, err := e.localView().FirstOpenRow(ctx, stream, segment.Pos{}, st.Last)
	return cmp.Or(open, st.Last.Next()), err
}

func (e *epoch) checkToken(ctx context.Context, stream string, p Position) error {
	if p.Token == nil {
		return e.checkUndone(ctx, stream, lastSeen(p.Pos, nil))
	}
	return e.reader.Check(ctx, stream, *p.Token)
}

// RemoveCursor deletes a cursor.
func (s *Session) RemoveCursor(ctx context.Context, id streamops.CursorID) error {
	if err := cmp.Or(s.AuthorizeCursor(access.Admin, id), s.CheckChange()); err != nil {
		return err
	}
	return s.record(ctx, event{eventCursorDelete, id.Stream, fmt.Sprintf("cursor %q deleted", id.Name)}, s.streams.RemoveCursor(ctx, id))
}

// CheckChange returns nil if this process may change the catalog.
func (s *Session) CheckChange() error {
	if s.trimmer != nil {
		return nil
	}
	return ErrReadOnly
}

package streamops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// epochTerm identifies one owner's period on a stream's shard.
type epochTerm struct {
	Epoch segment.Epoch `json:"epoch"`
	Term  segment.Term  `json:"term"`
}

// RecordPull notes that a pull is about to deliver rows whose tokens have this epoch and term.
// Ack needs that to tell which row EPOCH.SEQ means after a takeover. It writes once per term.
func (m *Manager) RecordPull(ctx context.Context, id CursorID, epoch segment.Epoch, term segment.Term) error {
	if err := id.Check(); err != nil {
		return err
	}
	pulled := epochTerm{epoch, term}
	return statetable.Update(ctx, m.state, id.key(), func(c *cursor, exists bool) (bool, error) {
		if !exists || c.Pulled == pulled { // it may have been deleted during the pull
			return false, nil
		}
		c.Pulled = pulled
		return true, nil
	})
}

// Ack advances a cursor past the row at last, and returns the cursor's next position. It never
// moves the cursor back. localEnd is the last durable row of the stream's shard if the caller
// owns it, or else its last mirrored row. If it is zero, only uploaded rows can be acknowledged.
//
// last.Term may be 0. If a takeover then makes the position ambiguous, the error matches
// *catalog.ForkedError.
func (m *Manager) Ack(ctx context.Context, id CursorID, last, localEnd segment.Token) (next segment.Pos, err error) {
	if err := id.Check(); err != nil {
		return next, err
	}
	err = statetable.Update(ctx, m.state, id.key(), func(c *cursor, exists bool) (bool, error) {
		if !exists {
			return false, id.notFound()
		}
		c.id = id
		// The stream is read first, so that the history has every fork up to its last row.
		s, err := m.cat.Stream(ctx, id.Stream)
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return false, err
		}
		h := m.historyOf(id.Stream)
		if err := c.rewind(ctx, h); err != nil {
			return false, err
		}
		moved, err := c.movedPast(&s, last, localEnd)
		if last.Term != 0 {
			err = cmp.Or(h.check(ctx, last), err)
		} else if err = cmp.Or(h.checkUndone(ctx, last), err); err == nil {
			err = c.checkUnambiguous(ctx, h, last.Pos(), localEnd)
		}
		if next = segment.Later(c.Next, moved.Next); err != nil {
			return false, err
		}
		if next == c.Next {
			return false, m.confirmCursor(ctx, id, next)
		}
		*c = moved
		return true, nil
	})
	return next, err
}

// confirmCursor completes a repeated acknowledgement, whose first commit the standby may lack. It
// returns catalog.ErrConflict if the cursor has moved back since it was read.
func (m *Manager) confirmCursor(ctx context.Context, id CursorID, next segment.Pos) error {
	if err := statetable.Confirm(ctx, m.state); err != nil {
		return err
	}
	c, err := m.loadCursor(ctx, id)
	if err == nil && c.Next.Less(next) {
		return fmt.Errorf("%w: cursor %q has moved back", catalog.ErrConflict, id.Name)
	}
	return err
}

// Skip advances a cursor past rows that the caller has just read and will never deliver. It does
// nothing if the cursor has changed since it was opened.
func (m *Manager) Skip(ctx context.Context, id CursorID, from Opened, last segment.Token) error {
	c, err := m.loadCursor(ctx, id)
	if err != nil || c.Next != from.stored || last.Term == 0 {
		return err
	}
	s, err := m.cat.Stream(ctx, id.Stream) // before the history, as in Ack
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	moved, err := c.movedPast(&s, last, last)
	if err = cmp.Or(err, m.historyOf(id.Stream).check(ctx, last)); err == nil {
		err = m.saveCursor(ctx, &moved)
	}
	if errors.Is(err, catalog.ErrConflict) {
		return nil
	}
	return err
}

// movedPast returns the cursor after last. s is zero if the stream has no uploaded rows.
func (c *cursor) movedPast(s *catalog.Stream, last, localEnd segment.Token) (cursor, error) {
	moved := cursor{id: c.id, version: c.version, Pulled: c.Pulled, Next: last.Pos().Next()}
	if !s.Last.Less(last.Pos()) {
		return moved, nil
	}
	if last.Epoch != localEnd.Epoch || last.Seq > localEnd.Seq {
		return moved, fmt.Errorf("%w: stream %q has no row at %s; acknowledge a position that a pull returned", catalog.ErrBeyondTip, c.id.Stream, last.Pos())
	}
	if moved.Term = localEnd.Term; s.Name != "" {
		moved.Uploaded = s.Last.Next()
	}
	return moved, nil
}

func (c *cursor) checkUnambiguous(ctx context.Context, h *history, last segment.Pos, localEnd segment.Token) error {
	if last.Epoch < c.Pulled.Epoch {
		return nil
	}
	terms, err := h.termsIn(ctx, last.Epoch)
	if err != nil {
		return err
	}
	ack := BareAck{Name: c.id.Name, Next: c.Next, Last: last}
	if c.Pulled.Epoch == last.Epoch {
		ack.Pulled = c.Pulled.Term
	}
	if localEnd.Epoch == last.Epoch {
		ack.LocalEnd = localEnd.Seq
	}
	return ack.Check(ctx, h.m.state, terms)
}

// BareAck is an acknowledgement that names no term, by a cursor or a shard consumer.
type BareAck struct {
	Name string
	// Next is the first position not acknowledged yet, and Last the acknowledged row.
	Next, Last segment.Pos
	// Pulled is the term of the last delivered rows in Last's epoch, or 0.
	Pulled segment.Term
	// LocalEnd is the chain's last durable seq if the caller owns it, or 0.
	LocalEnd segment.Seq
}

// Check refuses a position that may name a row which the consumer received from a replaced owner.
// That needs a takeover between Next and Last, no pull since then, and rows of the new owner that
// the acknowledgement would skip. A clean handover is no takeover. The error matches *catalog.ForkedError.
func (a BareAck) Check(ctx context.Context, state catalog.StateStore, terms []catalog.TermRow) error {
	end := a.LocalEnd
	for i := range terms {
		end = max(end, terms[i].LastSeq)
	}
	for _, t := range takeoversIn(terms) {
		if first := (segment.Pos{Epoch: a.Last.Epoch, Seq: t.first}); first.Less(a.Next) || t.first > min(a.Last.Seq, end) || a.Pulled >= t.term {
			continue
		}
		clean, err := stranded.CleanTerms(ctx, state, terms[0].Chain)
		if err != nil {
			return err
		}
		if !slices.Contains(clean, t.term-1) {
			return &ambiguousError{a.Name, &catalog.ForkedError{Token: segment.Token{Epoch: a.Last.Epoch, Seq: a.Last.Seq}, Forked: t.first, Term: t.term}}
		}
	}
	return nil
}

type ambiguousError struct {
	name string
	fork *catalog.ForkedError
}

func (e *ambiguousError) Error() string {
	return fmt.Sprintf("position %s is ambiguous, because a takeover may have reused seqs from %d since %q last pulled; "+
		"nothing was acknowledged: pull again, or acknowledge with the row's token", e.fork.Token.Pos(), e.fork.Forked, e.name)
}

func (e *ambiguousError) Unwrap() error { return e.fork }

package streamops

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// Errors of cursor operations.
var (
	ErrNoCursor       = errors.New("no such cursor")
	ErrTooManyCursors = errors.New("too many cursors")
)

const (
	cursorsPrefix = statetable.Cursors
	// maxCursors per stream bounds what a consumer with a generated name can add to the catalog.
	maxCursors = 1000
)

// CursorID names a cursor.
type CursorID struct {
	Stream string `json:"stream"`
	Name   string `json:"name"`
}

// Check validates both names.
func (id CursorID) Check() error {
	if err := segment.CheckConsumer(id.Name); err != nil {
		return fmt.Errorf("cursor: %w", err)
	}
	return segment.CheckStream(id.Stream)
}

// key sorts by stream, then by name. Hex keeps the separator unambiguous and preserves prefixes.
func (id CursorID) key() string {
	return cursorsPrefix + hex.EncodeToString([]byte(id.Stream)) + "/" + id.Name
}

func (id CursorID) notFound() error {
	return fmt.Errorf("%w: %q on stream %q; see strandline cursors ls", ErrNoCursor, id.Name, id.Stream)
}

// cursor is a stored cursor.
type cursor struct {
	// Next is the first position not acknowledged. Zero is the start of the stream.
	Next segment.Pos `json:"next"`
	// Term is set if the last acknowledged row was not uploaded yet. A takeover can lose that row
	// and reuse its seq, so the cursor must then move back, but never before Uploaded.
	Term     segment.Term `json:"term,omitempty"`
	Uploaded segment.Pos  `json:"uploaded,omitzero"`
	// Pulled is the term of the last rows that were delivered.
	Pulled epochTerm `json:"pulled,omitzero"`

	id      CursorID
	version int64
	rewound epochTerm // the takeover that moved it back, if any
}

func (c *cursor) token() *segment.Token {
	if c.Term == 0 {
		return nil
	}
	return &segment.Token{Epoch: c.Next.Epoch, Term: c.Term, Seq: c.Next.Seq - 1}
}

func (m *Manager) cursorRecord(ctx context.Context, id CursorID) (catalog.StateRecord, error) {
	if err := id.Check(); err != nil {
		return catalog.StateRecord{}, err
	}
	rec, err := m.state.GetState(ctx, id.key())
	if errors.Is(err, catalog.ErrNotFound) {
		err = id.notFound()
	}
	return rec, err
}

func (m *Manager) loadCursor(ctx context.Context, id CursorID) (cursor, error) {
	rec, err := m.cursorRecord(ctx, id)
	if err != nil {
		return cursor{}, err
	}
	return m.resolveCursor(ctx, &rec)
}

// resolveCursor decodes a record, and moves the cursor back if its last rows were lost.
func (m *Manager) resolveCursor(ctx context.Context, rec *catalog.StateRecord) (cursor, error) {
	c, err := decodeCursor(rec)
	if err != nil {
		return c, err
	}
	err = c.rewind(ctx, m.historyOf(c.id.Stream))
	return c, err
}

func decodeCursor(rec *catalog.StateRecord) (cursor, error) {
	encoded, name, _ := strings.Cut(strings.TrimPrefix(rec.Key, cursorsPrefix), "/")
	stream, err := hex.DecodeString(encoded)
	c := cursor{id: CursorID{string(stream), name}, version: rec.Version}
	if err != nil || json.Unmarshal(rec.Value, &c) != nil {
		return c, statetable.Unreadable(rec.Key)
	}
	return c, nil
}

// EachCursor visits every stream cursor with its stored position, and the change that deletes it unless it
// has moved since. An unreadable cursor has the position zero.
func EachCursor(ctx context.Context, state catalog.StateStore, visit func(stream string, next segment.Pos, remove catalog.StateChange) error) error {
	for after, more := "", true; more; {
		page, err := state.ListState(ctx, cursorsPrefix, after, batchSize)
		for i := 0; err == nil && i < len(page.Records); i++ {
			r := &page.Records[i]
			if strings.HasPrefix(r.Key, prefixCursorKeys) {
				return nil // those follow all stream cursors
			}
			c, _ := decodeCursor(r)
			after, err = r.Key, visit(c.id.Stream, c.Next, catalog.StateChange{Key: r.Key, Expect: r.Version, Delete: true})
		}
		if err != nil {
			return err
		}
		more = page.More
	}
	return nil
}

// rewind moves the cursor back if its last rows were lost.
func (c *cursor) rewind(ctx context.Context, h *history) error {
	if c.Term == 0 {
		return nil
	}
	var forked *catalog.ForkedError
	epoch := c.Next.Epoch
	switch err := h.check(ctx, *c.token()); {
	case errors.As(err, &forked):
		c.Next, c.Term = segment.Later(c.Uploaded, cmp.Or(forked.From, segment.Pos{Epoch: epoch, Seq: forked.Forked})), 0
		c.rewound = epochTerm{epoch, forked.Term}
	case errors.Is(err, catalog.ErrNoPosition): // a rebuilt catalog may not know the term
		c.Next, c.Term = c.Uploaded, 0
	case err != nil:
		return err
	}
	return nil
}

func (m *Manager) saveCursor(ctx context.Context, c *cursor) error {
	value, err := json.Marshal(c)
	if err == nil {
		_, err = m.state.UpdateState(ctx, catalog.StateChange{Key: c.id.key(), Value: value, Expect: c.version})
	}
	return err
}

func (m *Manager) saveCursorDurably(ctx context.Context, c *cursor) error {
	return journal.Batch(ctx, func(ctx context.Context) error { return m.saveCursor(ctx, c) })
}

func (m *Manager) checkCursorCount(ctx context.Context, stream string) error {
	page, err := m.state.ListState(ctx, CursorID{Stream: stream}.key(), "", maxCursors)
	if err == nil && len(page.Records) == maxCursors {
		err = fmt.Errorf("%w: stream %q has %d; delete one with strandline cursors rm", ErrTooManyCursors, stream, maxCursors)
	}
	return err
}

// Opened is the result of OpenCursor.
type Opened struct {
	From  segment.Pos
	Token *segment.Token
	// Created means that the cursor did not exist. After an error, it may still not.
	Created bool

	pulled epochTerm    // set by PeekCursor
	stored segment.Pos  // the cursor's Next
	plan   catalog.Plan // with at most the first ref from there
}

// OpenCursor returns where to read the rows after a cursor, and creates the cursor at the first
// live row if necessary. The reader must check the token, if there is one (coldload.Checked).
// The error is a *coldload.ReadError if rows were deleted before they were acknowledged.
//
// For a stream without uploaded rows, exists reports whether it has others: nil if so.
func (m *Manager) OpenCursor(ctx context.Context, id CursorID, exists func() error) (out Opened, err error) {
	err = statetable.Retry(ctx, func() error {
		c, err := m.loadCursor(ctx, id)
		if out.Created = errors.Is(err, ErrNoCursor); out.Created {
			out.From, err = m.createCursor(ctx, id, exists)
			out.stored = out.From
			return err
		}
		if err == nil && c.rewound.Term != 0 {
			c.Pulled = c.rewound // this pull starts again at the takeover
			err = m.saveCursor(ctx, &c)
		}
		if err != nil {
			return err
		}
		out.Token, out.stored = c.token(), c.Next
		out.From, out.plan, err = m.resumeAt(ctx, id.Stream, c.Next, true)
		if isDeletion(err) {
			err = fmt.Errorf("rows were deleted before cursor %q acknowledged them: %w; to skip them, run strandline cursors reset", id.Name, err)
		}
		return err
	})
	return out, err
}

// PeekCursor is OpenCursor for a read that delivers nothing. It neither creates nor changes the cursor.
func (m *Manager) PeekCursor(ctx context.Context, id CursorID) (Opened, error) {
	c, err := m.loadCursor(ctx, id)
	if err != nil {
		return Opened{}, err
	}
	out := Opened{Token: c.token(), stored: c.Next, pulled: c.Pulled}
	out.From, out.plan, err = m.resumeAt(ctx, id.Stream, c.Next, true)
	return out, err
}

// Pulled returns the epoch and term of the last rows that were delivered before PeekCursor.
func (o *Opened) Pulled() (segment.Epoch, segment.Term) { return o.pulled.Epoch, o.pulled.Term }

func (m *Manager) createCursor(ctx context.Context, id CursorID, exists func() error) (segment.Pos, error) {
	plan, err := m.cat.Plan(ctx, catalog.PlanRequest{Stream: id.Stream, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		err = exists()
	}
	if err == nil {
		err = m.checkCursorCount(ctx, id.Stream)
	}
	if err != nil {
		return segment.Pos{}, err
	}
	return plan.LiveFrom, m.saveCursor(ctx, &cursor{id: id, Next: plan.LiveFrom})
}

// End makes ResetCursor skip all uploaded rows.
var End = segment.Pos{Epoch: math.MaxUint32, Seq: math.MaxUint64}

// ResetCursor creates or moves a cursor so that it continues at a position, and returns that
// position. Zero, like any deleted position, means the first live row.
func (m *Manager) ResetCursor(ctx context.Context, id CursorID, to segment.Pos) (segment.Pos, error) {
	_, err := m.cursorRecord(ctx, id)
	created := errors.Is(err, ErrNoCursor)
	if created {
		err = m.checkCursorCount(ctx, id.Stream)
	}
	if err != nil {
		return to, err
	}
	plan, err := m.cat.Plan(ctx, catalog.PlanRequest{Stream: id.Stream, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) && forgotten.IsUndelete(id.Name) {
		// The undelete appends next, and an export must not take those rows for new ones.
		return to, cmp.Or(forgotten.AnnounceUndelete(ctx, m.cat, id.Stream), err)
	}
	if err != nil {
		return to, err
	}
	if end := segment.Later(plan.Stream.Last.Next(), plan.LiveFrom); to == End {
		to = end
	} else if end.Less(to) {
		return to, fmt.Errorf("%w: stream %q ends at %s, before %s; reset the cursor to an earlier position", catalog.ErrBeyondTip, id.Stream, plan.Stream.Last, to)
	}
	c := cursor{id: id, Next: segment.Later(to, plan.LiveFrom), version: catalog.AnyVersion}
	resumesCopy := !created && len(plan.Refs) > 0
	if !forgotten.IsUndelete(id.Name) || resumesCopy {
		return c.Next, m.saveCursorDurably(ctx, &c)
	}
	return c.Next, journal.Batch(ctx, func(ctx context.Context) error {
		if err := forgotten.RecordUndelete(ctx, m.cat, &plan.Stream); err != nil {
			return err
		}
		return m.saveCursor(ctx, &c)
	})
}

// RemoveCursor deletes a cursor.
func (m *Manager) RemoveCursor(ctx context.Context, id CursorID) error {
	if _, err := m.cursorRecord(ctx, id); errors.Is(err, ErrNoCursor) {
		return cmp.Or(m.resumeDelete(ctx, id.key()), err)
	} else if err != nil {
		return err
	}
	return m.putDurably(ctx, catalog.StateChange{Key: id.key(), Delete: true, Expect: catalog.AnyVersion})
}

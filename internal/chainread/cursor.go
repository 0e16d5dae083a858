package chainread

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// maxOwnerWait is how long one read at an owner waits for rows. A position among unpublished rows is also
// resolved that often, which limits how far a rebuild can move it back.
const maxOwnerWait = 5 * time.Second

// Cursor makes a read of a prefix keep a position that its caller can store. If a takeover loses rows that
// the read has passed, it moves back instead of failing. Its work depends on the rows after the position,
// and not on the number of streams.
type Cursor struct {
	At streamops.ShardPosition
	// Waits makes the read wait for new rows, instead of ending.
	Waits bool
	// OnlyCounts saves the comparisons of the catalog with the bucket, so that measuring an idle cursor costs no request.
	OnlyCounts bool

	// The other fields are optional.

	// Passed reports that no other row precedes a position. The history can differ after this call.
	Passed func(context.Context, streamops.ShardPosition) error
	// Skipped is called when selected rows are passed because of Query.SkipDeleted or Query.SkipLost.
	Skipped func()
	// AdmitScan waits for the memory that a scan of published rows takes.
	AdmitScan func(context.Context) (release func(), _ error)
}

// cursorState is what a read with a Cursor knows of its chain.
type cursorState struct {
	row      catalog.ChainRow
	resolved time.Time // when row was read, and the position was compared with the history
	atOwner  bool      // the last round reached the end of an owner's rows
	finished bool
	mirrored *mirrorWatch // nil until the read has waited without an owner
}

// Position returns the position of a read with a Cursor. While a row is being delivered, it follows that row.
func (r *Read) Position() streamops.ShardPosition {
	return streamops.PublishedPosition(max(r.uploaded, r.cursor.row.NextSeq)).In(r.last.Term, r.next.Seq)
}

// Finished reports whether a read with a Cursor has reached the end of a closed chain.
func (r *Read) Finished() bool { return r.cursor.finished }

func (r *Read) moveTo(at streamops.ShardPosition) {
	r.next, r.uploaded, r.unverified = segment.Pos{Epoch: r.chain.Epoch, Seq: at.Next}, at.Uploaded, nil
	r.last = segment.Token{Epoch: r.chain.Epoch, Term: at.Term, Seq: at.Next - 1}
}

func (r *Read) waits() bool { return r.q.Cursor != nil && r.q.Cursor.Waits }

// ownerWait returns how long an owner is to wait for rows.
func (r *Read) ownerWait() time.Duration {
	if r.waits() {
		return maxOwnerWait
	}
	return 0
}

func (r *Read) reportPosition(ctx context.Context) error {
	if c := r.q.Cursor; c != nil && c.Passed != nil {
		return c.Passed(ctx, r.Position())
	}
	return nil
}

// resolve compares the position with the chain's history.
func (r *Read) resolve(ctx context.Context) error {
	if err := r.reportPosition(ctx); err != nil {
		return err
	}
	if !r.q.Cursor.OnlyCounts {
		ctx = witness.Reading(ctx, r.chain)
	}
	at, row, err := r.view.Streams.Resolve(ctx, r.chain, r.Position())
	if err != nil {
		return err
	}
	r.moveTo(at)
	r.cursor.row, r.cursor.resolved = row, time.Now()
	return nil
}

// catchUp begins a cursor's round. It leaves the position where an owner's disk can take over.
func (r *Read) catchUp(ctx context.Context) error {
	if r.cursor.atOwner {
		r.cursor.atOwner = false
		if isPublished := r.Position().Term == 0; isPublished || time.Since(r.cursor.resolved) < maxOwnerWait {
			return nil
		}
		return r.resolve(ctx)
	}
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if err := r.resolve(ctx); err != nil {
		return err
	}
	row := r.cursor.row
	if r.next.Seq <= row.WatermarkSeq {
		return r.passWatermark(ctx, &row)
	}
	if r.next.Seq < row.NextSeq && (row.Closed || !r.isOnDisk(ctx)) {
		if err := r.scanPublished(ctx, row.NextSeq-1); err != nil {
			return err
		}
	}
	if r.cursor.finished = row.Closed; row.Closed {
		return errFinished
	}
	return r.reportPosition(ctx)
}

func (r *Read) isOnDisk(ctx context.Context) bool {
	log := r.view.LogOf(r.chain)
	if !log.Exists() {
		return false
	}
	first, _, err := log.Span(ctx)
	return err == nil && first <= r.next.Seq
}

func (r *Read) passWatermark(ctx context.Context, row *catalog.ChainRow) error {
	c, missed := r.q.Cursor, false
	if unnoticed := r.q.SkipDeleted && c.Skipped == nil; !unnoticed {
		var err error
		if missed, err = r.view.Streams.ExpiredUnread(ctx, r.q.Prefix.Name, row, r.next.Seq); err != nil {
			return err
		}
	}
	if missed && !r.q.SkipDeleted {
		return ErrExpiredUnread
	}
	if missed {
		c.Skipped()
	}
	r.moveTo(streamops.PublishedPosition(row.WatermarkSeq + 1))
	return errNextRound
}

// scanPublished reads up to a seq. It keeps one scan open for all of it, because a compacted chunk
// can have rows anywhere in that range.
func (r *Read) scanPublished(ctx context.Context, last segment.Seq) error {
	if admit := r.q.Cursor.AdmitScan; admit != nil {
		release, err := admit(ctx)
		if err != nil {
			return err
		}
		defer release()
	}
	r.enterHistory(0)
	if err := r.scanForCursor(ctx, last); err != nil {
		return err
	}
	if err := r.verify(ctx); err != nil {
		return err
	}
	r.moveTo(streamops.PublishedPosition(max(last+1, r.next.Seq)))
	return nil
}

// scanForCursor reads up to a seq, or with 0 all published and mirrored rows.
func (r *Read) scanForCursor(ctx context.Context, last segment.Seq) error {
	c := r.q.Cursor
	if last == 0 && c.OnlyCounts && !r.view.MayHaveMirrored(ctx, r.chain) {
		r.unverified = nil // no row follows
		return nil
	}
	err := chainSource{r}.scan(ctx, last)
	if errors.Is(err, coldload.ErrTrimmed) { // the next round finds the watermark
		return errNextRound
	}
	if lost, ok := errors.AsType[*coldload.ScanError](err); ok && lost.Accepted() && r.q.SkipLost {
		c.Skipped()
		r.moveTo(streamops.PublishedPosition(lost.First))
		return errNextRound
	}
	return err
}

// continueIn checks that the position is in the history of an owner that is already serving.
func (r *Read) continueIn(ctx context.Context, term segment.Term) error {
	at := r.Position()
	if at.Term != 0 && at.Term < term {
		if err := r.resolve(ctx); err != nil {
			return err
		}
		if r.next.Seq != at.Next {
			return catalog.ErrForked
		}
	}
	if replaced := term < max(at.Term, r.cursor.row.Term); replaced {
		return ownerFailure{localtier.ErrNotOwner}
	}
	r.unverified = nil
	return nil
}

package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// DeleteOptions apply to trims and deletes.
type DeleteOptions struct {
	// IfLast deletes only if the stream's last row is at this position, or with "none", if it is
	// empty. Otherwise the error is a *localtier.ConditionError.
	IfLast string
	// Purge schedules the early removal of the stream's deleted rows from the bucket, with a receipt.
	Purge bool
	// Reference is stored in that receipt.
	Reference string
	// Force takes over the shard of an owner that cannot be reached, instead of waiting for another
	// writer to do so. The unpublished local rows of all its streams are then quarantined.
	Force bool
}

// Deleted is the result of a trim or a delete.
type Deleted struct {
	catalog.Stream
	// Unchanged means that a trim found no row to delete.
	Unchanged bool
	// Taken is the stream's shard if Force took it over.
	Taken []segment.Shard
	// Receipt is the ID of a purge's receipt. Below the format level of receipts, it is empty.
	Receipt string
}

// checkTrimmer returns nil if this process can delete a stream's rows.
func (e *epoch) checkTrimmer(ctx context.Context, stream string) error {
	if err := segment.CheckStream(stream); err != nil || e.trimmer != nil {
		return err
	}
	return cmp.Or(e.localView().ServedElsewhere(ctx, stream), ErrCannotDelete)
}

func (s *Session) checkDelete(ctx context.Context, stream string) error {
	if err := s.AuthorizeStream(access.Admin, stream); err != nil {
		return err
	}
	if err := s.checkTrimmer(ctx, stream); err != nil {
		return err
	}
	return streamops.CheckStreamUnprotected(ctx, s.State(), stream)
}

// Trim permanently deletes a stream's rows before a position.
func (s *Session) Trim(ctx context.Context, stream string, below Position, o DeleteOptions) (out Deleted, err error) {
	if err := s.checkDelete(ctx, stream); err != nil {
		return out, err
	}
	defer s.endStreamLeases(ctx, stream, &err)
	if err := s.checkToken(ctx, stream, below); err != nil {
		return out, err
	}
	if err := checkBareTrim(ctx, s.catalog, stream, below); err != nil {
		return out, err
	}
	receipt, err := s.newReceiptRun(ctx, o.Purge, Purge{Kind: erasure.KindTrim, Reference: o.Reference, Stream: stream, Before: &below.Pos})
	if err != nil {
		return out, err
	}
	change := s.attempting(trimEvent(stream, below.Pos.String(), o.Purge))
	mayHaveTrimmed := false
	out.Taken, err = s.trim(ctx, stream, o, func(ctx context.Context, _ bool) (err error) {
		out.Unchanged = !mayHaveTrimmed && hasNoRowBefore(ctx, s.catalog, stream, below.Pos)
		// Even then the trim runs, because an earlier request may have failed before its journal entry.
		err = receipt.inBatch(ctx, func(ctx context.Context) (err error) {
			out.Stream, err = s.trimmer.TrimStream(ctx, stream, below.Pos)
			if err == nil && !out.Unchanged {
				change.committed(ctx)
			}
			return err
		})
		if out.Unchanged {
			return err
		}
		mayHaveTrimmed = mayHaveTrimmed || !chainread.IsAny(err, catalog.ErrBeyondTip, catalog.ErrNotFound)
		return change.note(err)
	})
	change.finish(ctx)
	out.Receipt = receipt.id
	return out, chainread.AsNoStream(stream, err)
}

// trim first tries within the published rows. That needs no owner, because it changes the result
// of no append.
func (s *Session) trim(ctx context.Context, stream string, o DeleteOptions, apply func(ctx context.Context, hasAllRows bool) error) ([]segment.Shard, error) {
	if err := s.checkCurrent(ctx, stream); err != nil {
		return nil, err
	}
	if o.IfLast == "" {
		err := dbsession.Run(ctx, s.catalog, func(ctx context.Context) error { return apply(ctx, false) })
		if !errors.Is(err, catalog.ErrBeyondTip) && !errors.Is(err, catalog.ErrNotFound) {
			return nil, err
		}
	}
	return s.WithAllRows(ctx, stream, o, func(ctx context.Context) error { return apply(ctx, true) })
}

// TrimBefore permanently deletes a stream's rows up to the first whose timestamp is t or later.
func (s *Session) TrimBefore(ctx context.Context, stream string, t time.Time, o DeleteOptions) (out Deleted, err error) {
	if err := s.checkDelete(ctx, stream); err != nil {
		return out, err
	}
	defer s.endStreamLeases(ctx, stream, &err)
	if s.streams == nil {
		return out, ErrCannotDelete
	}
	receipt, err := s.newReceiptRun(ctx, o.Purge, Purge{Kind: erasure.KindTrim, Reference: o.Reference, Stream: stream, Before: &segment.Pos{}})
	if err != nil {
		return out, err
	}
	change := s.attempting(trimEvent(stream, t.UTC().Format(time.RFC3339), o.Purge))
	mayHaveTrimmed := false
	out.Taken, err = s.trim(ctx, stream, o, func(ctx context.Context, hasAllRows bool) (err error) {
		trim := s.streams.TrimWithin
		if hasAllRows {
			trim = s.streams.TrimBefore
		}
		err = receipt.inBatch(ctx, func(ctx context.Context) (err error) {
			out.Stream, out.Unchanged, err = trim(ctx, stream, t)
			out.Unchanged = out.Unchanged && !mayHaveTrimmed
			if err == nil && !out.Unchanged {
				change.committed(ctx)
			}
			return err
		})
		if out.Unchanged {
			return err
		}
		mayHaveTrimmed = mayHaveTrimmed || err == nil || chainread.IsAny(err, catalog.ErrSessionEnded, catalog.ErrAmbiguous)
		return change.note(err)
	})
	change.finish(ctx)
	out.Receipt = receipt.id
	return out, s.mentionStranded(ctx, stream, chainread.AsNoStream(stream, err))
}

// Delete permanently deletes every row of a stream that was acknowledged before the call.
func (s *Session) Delete(ctx context.Context, stream string, o DeleteOptions) (out Deleted, err error) {
	if err := s.checkDelete(ctx, stream); err != nil {
		return out, err
	}
	defer s.endStreamLeases(ctx, stream, &err)
	before, err := s.currentStream(ctx, stream)
	if err != nil {
		return out, err
	}
	receipt, err := s.newReceiptRun(ctx, o.Purge, Purge{Kind: erasure.KindPurge, Reference: o.Reference, Stream: stream})
	if err != nil {
		return out, err
	}
	d := &streamDeletion{session: s, name: stream, opts: o, receipt: receipt, change: s.attempting(event{eventDelete, stream, deletedVerb(o.Purge)})}
	if before.Deleted && !o.Purge && !o.Force && s.hasDeleteEvent(ctx, stream) {
		d.recordedEnd = before.LiveFrom
	}
	out.Taken, err = s.WithAllRows(ctx, stream, o, d.deletePublished)
	out.Stream = d.result
	if o.Force && errors.Is(err, catalog.ErrNotFound) && s.deleteRecorded(ctx, stream) {
		out.Stream, err = catalog.Stream{Name: stream, Deleted: true}, d.change.note(nil)
		err = cmp.Or(err, receipt.around(ctx, func(context.Context) error { return nil }))
	}
	out.Receipt = receipt.id
	d.change.finish(ctx)
	if o.IfLast == "" && !o.Force { // a condition cannot be forced
		err = offerForce(err)
	}
	return out, s.mentionStranded(ctx, stream, err)
}

// streamDeletion is one call of Delete, across its attempts.
type streamDeletion struct {
	session *Session
	name    string
	opts    DeleteOptions
	// recordedEnd is where an earlier delete ended, if its event also serves for a repeat.
	recordedEnd segment.Pos

	result  catalog.Stream
	change  *attemptedChange
	receipt *receiptRun
}

func (d *streamDeletion) deletePublished(ctx context.Context) error {
	trimmer := d.session.trimmer
	err := d.receipt.inBatch(ctx, func(ctx context.Context) (err error) {
		d.result, err = trimmer.DeleteStream(ctx, d.name)
		onlyUnpublished := d.opts.Force && errors.Is(err, catalog.ErrNotFound) && d.session.deleteRecorded(ctx, d.name)
		if err == nil && !d.isRepeat() || onlyUnpublished {
			d.change.committed(ctx)
		}
		if err != nil || !d.opts.Purge {
			return err
		}
		if err := trimmer.Arm(ctx, catalog.DutyPurge, catalog.StreamID(d.result.ID), "", 0); err != nil {
			return fmt.Errorf("stream %q is deleted, but its purge was not scheduled; repeat the request: %w", d.name, err)
		}
		return nil
	})
	if d.isRepeat() {
		return err
	}
	if d.result.Deleted { // even if its purge or journal entry failed
		d.change.attempted, d.change.err = true, nil
		return err
	}
	return d.change.note(chainread.AsNoStream(d.name, err))
}

// isRepeat reports whether the delete has found no row that a recorded one had not deleted.
func (d *streamDeletion) isRepeat() bool {
	return d.recordedEnd != segment.Pos{} && d.result.LiveFrom == d.recordedEnd
}

// repeatSearch is how many events are searched for an earlier delete. Beyond them, a repeat is recorded.
const repeatSearch = 10_000

// hasDeleteEvent reports whether the stream's latest delete is recorded as successful. It reports false
// while rows await salvage, because a repeat can delete more of them.
func (s *Session) hasDeleteEvent(ctx context.Context, stream string) (recorded bool) {
	left := repeatSearch
	err := health.EachEvent(ctx, s.catalog, 0, catalog.MaxPage, func(e catalog.AuditRow) (more bool) {
		left--
		d, ok := deleteOf(e)
		if !ok || d.Kind != eventDelete && d.Kind != eventDeletePrefix {
			return left > 0
		}
		if streams, named := d.streams(""); !named || !streams.has(stream) {
			return left > 0
		}
		recorded = !d.Uncertain
		return false
	})
	return err == nil && recorded && !stranded.HasRecord(ctx, s.State(), stream)
}

// StillApplies ends the ErrNoStream of a delete or trim that was recorded nevertheless.
const StillApplies = "the request still applies to any of its rows that await salvage"

// mentionStranded keeps ErrNoStream from suggesting that a delete or a trim had no effect.
func (b *Broker) mentionStranded(ctx context.Context, stream string, err error) error {
	if !errors.Is(err, ErrNoStream) || !stranded.HasRecord(ctx, b.State(), stream) {
		return err
	}
	return fmt.Errorf("%w in the log; %s", err, StillApplies)
}

// deleteRecorded reports whether a delete applies to a stream that may have only stranded rows.
func (b *Broker) deleteRecorded(ctx context.Context, stream string) bool {
	d, err := stranded.DeletionOf(ctx, b.State(), stream)
	return err == nil && d.Deletion != stranded.Deletion{}
}

func deletedVerb(purge bool) string {
	if purge {
		return journal.PurgedVerb
	}
	return "deleted"
}

// checkCurrent refuses a catalog that lacks some of the stream's slots. A change would commit there
// and then fail. Other errors are left to the change.
func (b *Broker) checkCurrent(ctx context.Context, stream string) error {
	_, err := b.currentStream(ctx, stream)
	return err
}

// currentStream is checkCurrent that also returns the stream, or zero if it could not be read.
func (b *Broker) currentStream(ctx context.Context, stream string) (catalog.Stream, error) {
	found, err := b.catalog.Stream(ctx, stream)
	if errors.Is(err, catalog.ErrRolledBack) {
		return found, fmt.Errorf("nothing was changed in stream %q: %w", stream, err)
	}
	return found, nil
}

// checkLast evaluates a condition, once the catalog has all of the stream's rows.
func (s *Session) checkLast(ctx context.Context, stream, ifLast string) error {
	if ifLast == "" {
		return nil
	}
	p, err := s.catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	mismatch := conditionError{&localtier.ConditionError{Stream: stream, Expected: ifLast, Current: "none"}}
	if len(p.Refs) > 0 {
		mismatch.Current = p.Stream.Last.String()
	}
	if ifLast == "none" && len(p.Refs) == 0 {
		return nil
	}
	if ifLast == "none" {
		return s.checkOnlyErasedAfter(ctx, &p, segment.Pos{}, mismatch)
	}
	want, err := ParsePosition("if_last", ifLast, s.number)
	if err != nil {
		return err
	}
	if err := s.checkBareSeq(ctx, stream, want.BareEnd()); err != nil {
		return err
	}
	if p.Stream.Deleted {
		return mismatch
	}
	if want.Pos != p.Stream.Last {
		if err := s.checkOnlyErasedAfter(ctx, &p, want.Pos, mismatch); err != nil {
			return err
		}
	}
	if err = s.checkToken(ctx, stream, want); errors.Is(err, catalog.ErrForked) {
		return mismatch
	}
	return err
}

// checkOnlyErasedAfter returns mismatch unless a condition holds because of erased rows.
func (s *Session) checkOnlyErasedAfter(ctx context.Context, p *catalog.Plan, at segment.Pos, mismatch error) error {
	if len(p.Refs) == 0 {
		return mismatch
	}
	end := erasure.StreamEnd{Catalog: s.catalog, Classes: s.Parts().Classes, Masks: s.erasures, Stream: p.Stream.Name, Last: p.Stream.Last}
	holds, err := end.OnlyErasedAfter(ctx, at)
	if err != nil {
		return err
	}
	if !holds {
		return mismatch
	}
	return nil
}

// conditionError words a failed condition for a delete.
type conditionError struct{ *localtier.ConditionError }

func (e conditionError) Unwrap() error { return e.ConditionError }

func (e conditionError) Error() string {
	return fmt.Sprintf("the last row of stream %q is %s, expected %s; nothing was deleted: read any newer rows, then retry with the current position",
		e.Stream, e.Current, e.Expected)
}

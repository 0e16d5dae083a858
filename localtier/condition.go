package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// ErrCondition means that a stream does not end at AppendOptions.IfLast. Nothing was written.
var ErrCondition = errors.New("the stream does not end at the expected position")

// ConditionError reports where the stream ends. It matches ErrCondition.
type ConditionError struct {
	Stream   string
	Expected string
	// Current is the value of AppendOptions.IfLast that would have matched.
	Current string
}

func (e *ConditionError) Error() string {
	if e.Current == noRows {
		return fmt.Sprintf("stream %q is empty, but was expected to end at %s; nothing was appended: use none to append to an empty stream", e.Stream, e.Expected)
	}
	return fmt.Sprintf("stream %q ends at %s, expected %s; nothing was appended: read any newer rows, then retry with the current position",
		e.Stream, e.Current, e.Expected)
}

func (e *ConditionError) Unwrap() error { return ErrCondition }

const noRows = "none"

// parseIfLast returns a token whose omitted parts are zero. For an empty stream, all are.
func parseIfLast(text string) (segment.Token, error) {
	if text == noRows {
		return segment.Token{}, nil
	}
	full := text
	epoch, seq, hasEpoch := strings.Cut(text, ".")
	switch {
	case !hasEpoch:
		full = "e0.t0." + text
	case !strings.HasPrefix(text, "e"):
		full = "e" + epoch + ".t0." + seq
	}
	tok, err := segment.ParseToken(full)
	if err != nil || tok.Seq == 0 || hasEpoch && tok.Epoch == 0 {
		return tok, fmt.Errorf("%w: if-last position %.64q: use a token like e1.t3.4711, EPOCH.SEQ, a seq from 1, or none for an empty stream", ErrInvalid, text)
	}
	return tok, nil
}

// streamTip is the end of a stream at one moment, and the result of comparing it.
type streamTip struct {
	last        segment.Pos
	since       segment.Epoch // of the oldest live row; 0 if the stream is empty
	deleted     bool
	unshared    segment.ID  // the segment of the last row, unless that is absorbed
	through     segment.Seq // the shard's rows before this were considered
	matches     bool
	anyEnd      bool            // only a delete invalidates the condition
	pausesEnded uint64          // before the catalog was read
	queued      <-chan struct{} // closed when a newer frame of the stream is durable or has failed
}

var errTipMoved = errors.New("the stream changed while its end was read")

// enqueueIf is enqueue for a request that may have a condition. The stream's end is read
// without the number lock, which then only has to confirm that no frame was added. Plain
// appends therefore maintain no state for it.
func (s *shardLog) enqueueIf(ctx context.Context, q *request, frames [][]segment.Row, size int64) (first segment.Seq, queued tickets, err error) {
	for {
		switch {
		case q.salvage.Undeleted != nil:
			first, queued, err = s.enqueueUnlessDeleted(ctx, q, *q.salvage.Undeleted, frames, size)
		case q.IfLast == "":
			first, queued, err = s.enqueue(ctx, q, frames, size)
		default:
			first, queued, err = s.enqueueConditional(ctx, q, frames, size)
		}
		switch {
		case err == nil:
			return first, queued, nil
		case errors.Is(err, partitions.ErrNotLoaded):
			err = s.partitions.Load(ctx, q.stream)
		case errors.Is(err, errPaused):
			err = awaitClosed(ctx, q.paused)
		default:
			return first, queued, err
		}
		if err != nil {
			return 0, queued, err
		}
	}
}

func (s *shardLog) enqueueConditional(ctx context.Context, q *request, frames [][]segment.Row, size int64) (first segment.Seq, queued tickets, err error) {
	if len(frames) > 1 {
		return 0, queued, fmt.Errorf("%w: a conditional append must fit one frame of %d bytes: append fewer rows at once", ErrTooLarge, segment.MaxFrameBytes)
	}
	want, err := parseIfLast(q.IfLast)
	if err != nil {
		return 0, queued, err
	}
	for {
		q.tip = &streamTip{pausesEnded: s.pauses.endedCount()}
		err = nil
		if q.partition != nil || !s.endsLocallyAt(ctx, q.stream, want, q.tip) {
			err = s.readTip(ctx, q.stream, want, q.tip)
		}
		if err == nil {
			first, queued, err = s.enqueue(ctx, q, frames, size)
		}
		switch {
		case errors.Is(err, ErrCondition):
			return 0, queued, s.reportMismatch(ctx, q)
		case !errors.Is(err, errTipMoved):
			return first, queued, err
		case q.tip.queued != nil:
			select {
			case <-q.tip.queued:
				wakeup.Yield(ctx)
			case <-ctx.Done():
				return 0, queued, context.Cause(ctx)
			}
		}
	}
}

// endsLocallyAt reports whether the index alone shows that a stream ends at want, and then completes tip.
// Trims and expiry cannot change that, because the last position matches after them. Every other
// outcome is left to readTip, whose errors also describe the stream's live rows.
func (s *shardLog) endsLocallyAt(ctx context.Context, stream string, want segment.Token, tip *streamTip) bool {
	inThisEpoch := want.Epoch == s.chain.Epoch || want.Epoch == 0 && s.chain.Epoch == 1
	inThisTerm := want.Term == s.term || want.Term == 0
	if want.Seq == 0 || !inThisEpoch || !inThisTerm || want.Seq < s.pauses.undeletedFrom() {
		return false
	}
	s.index.settle()
	first, through := s.index.span()
	if want.Seq < first {
		return false
	}
	last, id, err := s.lastLocal(ctx, stream, want.Seq)
	if err != nil {
		return false // readTip needs fewer segments, or reports it
	}
	mayBeForgotten := id < s.chainRow().Trimmed
	if last != want.Seq || mayBeForgotten {
		return false
	}
	tip.matches, tip.through = true, through
	return true
}

// readTip combines the catalog, which has absorbed rows and trims, with the local index.
func (s *shardLog) readTip(ctx context.Context, stream string, want segment.Token, tip *streamTip) error {
	absorbed := s.chainRow().NextSeq // read first, so that the plan covers every row before it
	plan, err := s.catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return fmt.Errorf("read the end of stream %q: %w", stream, err)
	}
	tip.last, tip.deleted = plan.Stream.Last, plan.Stream.Deleted
	if len(plan.Refs) > 0 {
		tip.since = plan.Refs[0].Epoch
	}
	s.index.settle()
	_, tip.through = s.index.span()
	seq, id, err := s.lastLocal(ctx, stream, absorbed)
	if err != nil {
		return err
	}
	if local := (segment.Pos{Epoch: s.chain.Epoch, Seq: seq}); seq != 0 && tip.last.Less(local) {
		tip.last, tip.unshared, tip.deleted, tip.since = local, id, false, cmp.Or(tip.since, local.Epoch)
	}
	at := want.Pos()
	if want.Seq != 0 && want.Epoch == 0 {
		at.Epoch = tip.last.Epoch
	}
	end := erasure.StreamEnd{Catalog: s.catalog, Classes: s.classes, Masks: s.limits.erasures, Stream: stream, Last: tip.last}
	ends, err := tip.endsAt(ctx, at, end)
	if err != nil {
		return err
	}
	switch {
	case !ends:
	case want.Seq == 0:
		tip.matches = true
	case want.Epoch == 0:
		tip.matches, err = true, s.checkBareSeq(ctx, s.catalog, stream, &streamTip{last: at, since: tip.since})
	default:
		tip.matches, err = s.inHistory(ctx, stream, want)
	}
	return err
}

// endsAt reports whether only erased rows follow a row, or with the zero position, whether the stream has no others.
func (tip *streamTip) endsAt(ctx context.Context, at segment.Pos, end erasure.StreamEnd) (bool, error) {
	isEmpty, wantsEmpty := tip.since == 0, at == segment.Pos{}
	switch {
	case wantsEmpty && isEmpty:
		return true, nil
	case !wantsEmpty && at == tip.last:
		return !tip.deleted, nil
	case isEmpty || tip.unshared != 0: // only published rows can be erased
		return false, nil
	}
	return end.OnlyErasedAfter(ctx, at)
}

// lastLocal returns a stream's last durable row and its segment, or 0 if it is before from.
func (s *shardLog) lastLocal(ctx context.Context, stream string, from segment.Seq) (segment.Seq, segment.ID, error) {
	h := s.index.holds.begin()
	defer h.end()
	for _, end := s.index.span(); end > from; {
		v, err := s.index.look(ctx, end-1, stream, h)
		if errors.Is(err, errNotHere) && s.chainRow().NextSeq >= end {
			return 0, 0, errTipMoved // absorbed and unlinked meanwhile
		}
		if err != nil {
			return 0, 0, fmt.Errorf("read the end of stream %q: %w", stream, err)
		}
		if v.chain.n > 0 {
			if last := v.end(int(v.chain.last)) - 1; last >= from {
				return last, v.id, nil
			}
		}
		end = v.base
	}
	return 0, 0, nil
}

// checkBareSeq refuses a seq without an epoch that may also name an older row of the stream.
func (s *shardLog) checkBareSeq(ctx context.Context, cat catalog.Catalog, stream string, tip *streamTip) error {
	if tip.since == 0 || tip.since == tip.last.Epoch {
		return nil
	}
	epochs, err := s.catalog.Topologies(ctx)
	if err != nil {
		return fmt.Errorf("list the epochs of stream %q: %w", stream, err)
	}
	for i := range epochs {
		old := segment.Pos{Epoch: epochs[i].Epoch, Seq: tip.last.Seq}
		if old.Epoch < tip.since || old.Epoch >= tip.last.Epoch {
			continue
		}
		plan, err := cat.Plan(ctx, catalog.PlanRequest{Stream: stream, From: old, To: old, Limit: 1})
		if err != nil {
			return fmt.Errorf("read stream %q at %s: %w", stream, old, err)
		}
		if len(plan.Refs) > 0 {
			return fmt.Errorf("%w: if-last position %d is ambiguous in stream %q; nothing was appended: give the row's token, %s or %s",
				ErrInvalid, old.Seq, stream, old, tip.last)
		}
	}
	return nil
}

// inHistory reports false for the token of a row that was lost in a takeover, and whose
// position now belongs to another row.
func (s *shardLog) inHistory(ctx context.Context, stream string, tok segment.Token) (bool, error) {
	chain := s.chain
	ownTerm := tok.Epoch == chain.Epoch && tok.Term == s.term
	if tok.Term == 0 || ownTerm {
		return true, nil
	}
	if tok.Epoch != chain.Epoch {
		epochs, err := s.catalog.Topologies(ctx)
		top := catalog.EpochIn(epochs, tok.Epoch)
		if err != nil || top == nil {
			return false, err
		}
		chain = segment.Chain{Epoch: tok.Epoch, Shard: segment.ShardOf(stream, top.Shards)}
	}
	terms, err := s.catalog.Terms(ctx, chain)
	if err != nil {
		return false, fmt.Errorf("check position %s: %w", tok, err)
	}
	return !errors.Is(catalog.CheckToken(terms, tok), catalog.ErrForked), nil
}

// confirmTip decides a conditional append. The number lock is held.
func (s *shardLog) confirmTip(ctx context.Context, stream string, tip *streamTip) error {
	if tip.pausesEnded != s.pauses.endedCount() { // the stream may have been deleted
		return errTipMoved
	}
	if tip.anyEnd {
		return nil
	}
	if !tip.matches {
		return ErrCondition
	}
	// Frames move from the queue to the index, so this order misses none.
	if tip.queued = s.index.pending.find(stream); tip.queued != nil {
		return errTipMoved
	}
	seq, _, err := s.lastLocal(ctx, stream, tip.through)
	if seq != 0 {
		return errTipMoved
	}
	return err
}

// reportMismatch returns the ConditionError once the position in it is as durable as the
// append would have been, and visible.
func (s *shardLog) reportMismatch(ctx context.Context, q *request) error {
	tip := q.tip
	ack := q.Ack
	if ack == AckLocal && tip.unshared != 0 && tip.last.Seq >= s.visible.next() {
		ack = AckMirrored // the last row's own append is waiting for at least that
	}
	if tip.unshared != 0 && ack != AckLocal && s.acknowledge(ctx, wal.Offset{Segment: tip.unshared}, tip.last.Seq, ack) != nil {
		return fmt.Errorf("nothing was appended: publish the end of stream %q: %w", q.stream, cmp.Or(context.Cause(ctx), s.refusal()))
	}
	// A replaced owner does not know its successor's producers, and would refuse the winner's retry.
	if err := s.confirmOwner(ctx, q.stream); err != nil {
		return err
	}
	e := &ConditionError{Stream: q.stream, Expected: q.IfLast, Current: tip.last.String()}
	switch {
	case tip.since == 0:
		e.Current = noRows
	case tip.last.Epoch == s.chain.Epoch:
		e.Current = segment.Token{Epoch: s.chain.Epoch, Term: s.term, Seq: tip.last.Seq}.String()
	}
	return e
}

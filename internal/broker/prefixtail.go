package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// tailOptions select the rows of a prefixTail, and say where it stops.
type tailOptions struct {
	prefix string
	since  time.Time
	filter *Filter // may be nil
	waits  bool    // wait for new rows, instead of ending
	// skipExpired passes the rows that a shard's retention has taken, and skipLost those that an operator accepted as lost.
	skipExpired, skipLost bool
	// onlyCounts saves the comparisons of the catalog with the bucket, so that measuring an idle cursor costs no request.
	onlyCounts bool
}

// tailOutput receives the rows of a prefixTail. An error ends the read.
type tailOutput interface {
	// row is followed by the position at. Its bytes are valid only during the call.
	row(ctx context.Context, row *Row, at streamops.ShardPosition) error
	// passed reports that no other row precedes a position. The history can differ after this call.
	passed(ctx context.Context, at streamops.ShardPosition) error
}

// tailEnd is why a prefixTail has stopped.
type tailEnd int

const (
	tailRunning  tailEnd = iota
	tailCaughtUp         // it has every row that was acknowledged before it began
	tailHeld             // an open Kafka transaction under the prefix precedes the other rows
	tailFinished         // the chain is closed
	tailFailed
)

// errExpiredUnread means that a shard's retention has taken rows that a prefixTail had not reached.
var errExpiredUnread = errors.New("unread rows have expired")

// prefixTail reads the rows of a prefix in one chain, in seq order, from a position on. It stores
// nothing. Its work depends on the rows after the position, and not on the number of streams.
//
// It scans the published rows, and then reads the owner's disk, here or through a request. Without
// an owner it polls the bucket and the mirror. If a takeover loses rows that it has passed, it moves back.
// Like a shard scan, it omits deleted rows.
type prefixTail struct {
	*Session
	tailOptions
	allowed access.Prefixes
	chain   segment.Chain
	at      streamops.ShardPosition
	out     tailOutput
	// scans limits the scans of one consumer, which share its memory. It may be nil.
	scans chan struct{}

	content   *rowFilter // nil without a filter
	commits   commitFilter
	open      txn.Number  // the transaction behind the latest ErrOpenTransaction, or 0 if only the owner knows it
	skipped   func()      // called when rows are passed because of skipExpired or skipLost; may be nil
	resolved  time.Time   // when at was last compared with the chain's history
	published segment.Seq // the rows before it were published then
}

func (s *Session) newPrefixTail(o tailOptions, allowed access.Prefixes, chain segment.Chain, at streamops.ShardPosition, out tailOutput) *prefixTail {
	return &prefixTail{
		Session: s, tailOptions: o, allowed: allowed, chain: chain, at: at, out: out,
		content: s.newRowFilter(o.filter), commits: commitFilter{broker: s.Broker},
	}
}

func (t *prefixTail) selects(stream string) bool {
	return strings.HasPrefix(stream, t.prefix) && t.allowed.Has(stream) && !strings.HasPrefix(stream, "~")
}

func (t *prefixTail) pos(seq segment.Seq) segment.Pos {
	return segment.Pos{Epoch: t.chain.Epoch, Seq: seq}
}

// advance moves the position forward in a term's history, which must include the published rows.
func (t *prefixTail) advance(term segment.Term, next segment.Seq) {
	if t.at.Next < next {
		t.at.Uploaded = max(t.at.Uploaded, t.published)
		t.at = t.at.In(term, next)
	}
}

func (t *prefixTail) run(ctx context.Context) (tailEnd, error) {
	if err := t.CheckChainLosses(ctx, t.chain, t.at.Next); err != nil {
		return tailFailed, err
	}
	mirrored := t.mirrorTails.watch("")
	defer mirrored.close()
	for began := time.Now(); ; {
		end, err := t.round(ctx, mirrored, began)
		if err := t.out.passed(ctx, t.at); err != nil {
			return tailFailed, err
		}
		switch {
		case ctx.Err() != nil:
			return tailFailed, context.Cause(ctx)
		case errors.Is(err, ErrOpenTransaction) && !t.waits:
			return tailHeld, nil
		case errors.Is(err, ErrOpenTransaction):
			err = t.awaitTransaction(ctx)
		case IsAny(err, errReread, catalog.ErrForked):
			err = wakeup.Sleep(ctx, holdPoll)
		case err != nil:
			return tailFailed, err
		case end != tailRunning:
			return end, nil
		}
		if err != nil {
			return tailFailed, err
		}
	}
}

// round reads as far as one source allows. It returns tailRunning if another round must follow.
func (t *prefixTail) round(ctx context.Context, mirrored *mirrorWatch, began time.Time) (tailEnd, error) {
	row, err := t.resolve(ctx)
	if err != nil {
		return tailFailed, err
	}
	if t.at.Next <= row.WatermarkSeq {
		return tailRunning, t.passWatermark(ctx, &row)
	}
	if t.at.Next < row.NextSeq && (row.Closed || !t.onDisk(ctx)) {
		if err := t.scanPublished(ctx, row.NextSeq-1); err != nil {
			return tailFailed, err
		}
		if t.at.Next < row.NextSeq { // the scan has stopped early
			return tailRunning, nil
		}
	}
	if row.Closed {
		return tailFinished, nil
	}
	switch err := t.readAtOwner(ctx, &row, mirrored); {
	case err == nil:
		return tailCaughtUp, nil
	case errors.Is(err, errNotOnDisk):
		return tailRunning, wakeup.Sleep(ctx, holdPoll)
	case !errors.Is(err, errNoOwner):
		return tailFailed, err
	}
	return t.readWithoutOwner(ctx, mirrored, began)
}

// resolve compares the position with the chain's history.
func (t *prefixTail) resolve(ctx context.Context) (catalog.ChainRow, error) {
	if err := t.out.passed(ctx, t.at); err != nil {
		return catalog.ChainRow{}, err
	}
	if !t.onlyCounts {
		ctx = witness.Reading(ctx, t.chain)
	}
	at, row, err := t.streams.Resolve(ctx, t.chain, t.at)
	if err != nil {
		return row, err
	}
	t.at, t.resolved, t.published = at, time.Now(), row.NextSeq
	return row, nil
}

func (t *prefixTail) passWatermark(ctx context.Context, row *catalog.ChainRow) error {
	missed := false
	if unnoticed := t.skipExpired && t.skipped == nil; !unnoticed {
		var err error
		if missed, err = t.streams.ExpiredUnread(ctx, t.prefix, row, t.at.Next); err != nil {
			return err
		}
	}
	if missed && !t.skipExpired {
		return errExpiredUnread
	}
	if missed {
		t.skipped()
	}
	t.at = streamops.PublishedPosition(row.WatermarkSeq + 1)
	return nil
}

// scanPublished reads up to a seq. It keeps one scan open for all of it, because a compacted chunk
// can have rows anywhere in that range.
func (t *prefixTail) scanPublished(ctx context.Context, to segment.Seq) error {
	if t.scans != nil {
		select {
		case t.scans <- struct{}{}:
			defer func() { <-t.scans }()
			wakeup.Yield(ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	release, err := t.AdmitRead(ctx)
	if err != nil {
		return err
	}
	defer release()
	complete, err := t.scan(ctx, to)
	if complete {
		t.at = streamops.PublishedPosition(to + 1)
	}
	return err
}

// scan reads up to a seq, or with 0 all published and mirrored rows. It may stop early without an error.
func (t *prefixTail) scan(ctx context.Context, to segment.Seq) (complete bool, _ error) {
	b := coldload.Bounds{To: segment.Pos{Seq: to}, Since: t.since, Streams: &scannedStreams{tail: t, seen: map[string]bool{}}}
	rows := coldload.Checked(t.reader.ScanWithin(ctx, t.chain, t.at.Next, b), t.at.Token(t.chain.Epoch), func(tok segment.Token) error {
		return t.reader.CheckShard(ctx, t.chain.Shard, tok)
	})
	err := t.deliver(ctx, 0, rows)
	failed, _ := errors.AsType[*coldload.ScanError](err)
	switch {
	case errors.Is(err, coldload.ErrTrimmed): // the next round finds the watermark
		return false, nil
	case failed != nil && failed.Accepted() && t.skipLost:
		t.skipped()
		t.at = streamops.PublishedPosition(failed.First)
		return false, nil
	}
	return err == nil, err
}

// readWithoutOwner reads the bucket and the mirror, and then ends or waits for a change.
func (t *prefixTail) readWithoutOwner(ctx context.Context, mirrored *mirrorWatch, began time.Time) (tailEnd, error) {
	origin, _ := t.chainOrigin(ctx, t.chain, segment.Pos{}) // before the rows, so that an upload in between hides none
	if t.waits {
		mirrored.tail(ctx, t.chain)
	}
	if !t.onlyCounts || t.mayHaveMirrored(ctx, t.chain) {
		if complete, err := t.scan(ctx, 0); !complete {
			return tailRunning, err
		}
	}
	if err := t.out.passed(ctx, t.at); err != nil {
		return tailFailed, err
	}
	if t.waits {
		return tailRunning, t.awaitPoll(ctx, mirrored)
	}
	if origin.Term == 0 && t.needsNoOwner(origin) {
		return tailCaughtUp, nil
	}
	mayBeMoving := origin.Term != 0 || t.cannotAsk(origin) == nil
	if mayBeMoving && time.Since(began) < t.HoldLimit() {
		return tailRunning, wakeup.Sleep(ctx, t.opts.FollowPoll/4)
	}
	return tailFailed, cmp.Or(origin.err, fmt.Errorf("%w: the writer of shard %d cannot be asked, so its newest rows may be missing; retry, or see strandline status", ErrUnpublished, t.chain.Shard))
}

func (t *prefixTail) awaitPoll(ctx context.Context, mirrored *mirrorWatch) error {
	select {
	case <-mirrored.wake:
	case <-time.After(t.opts.FollowPoll):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	wakeup.Yield(ctx)
	return nil
}

func (t *prefixTail) awaitTransaction(ctx context.Context) error {
	if t.open == 0 {
		return wakeup.Sleep(ctx, t.opts.FollowPoll/4)
	}
	return t.Outcomes().Wait(ctx, t.open)
}

// deliver passes on the selected rows of a source, which has the history of a term, or of each row's own if
// that is 0. It stops with ErrOpenTransaction before a selected row that is undecided.
func (t *prefixTail) deliver(ctx context.Context, term segment.Term, rows iter.Seq2[coldload.ShardRow, error]) error {
	before, minTime := t.Outcomes().Cached(), coldload.Bounds{Since: t.since}.MinTime()
	var out Row
	for row, err := range rows {
		if err != nil {
			return err
		}
		wanted, outcome := t.selects(row.Stream) && row.Time >= minTime, txn.Committed
		if wanted && len(row.Txn) > 0 {
			if outcome, err = t.commits.outcome(ctx, row.Stream, tagOf(&row, before)); err != nil {
				return err
			}
		}
		if outcome == txn.Open {
			t.open = t.commits.number
			return ErrOpenTransaction
		}
		out.ShardRow, out.Term = row, cmp.Or(term, row.Term)
		wanted = wanted && outcome == txn.Committed
		if wanted && t.content != nil {
			if wanted, err = t.content.keeps(ctx, &out.ShardRow, out.Term); err != nil {
				return err
			}
		}
		t.advance(out.Term, row.Seq+1)
		switch {
		case wanted:
			err = t.out.row(ctx, &out, t.at)
		case t.content != nil && t.content.reportDue(): // a match must not wait for the end of a long scan
			t.content.omitted = 0
			err = t.out.passed(ctx, t.at)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// scannedStreams is the selection.Streams of one scan. The scan verifies that the refs of the streams in
// Each have no hole. Those are the streams that it has met, instead of all streams of the prefix.
type scannedStreams struct {
	tail *prefixTail
	seen map[string]bool // nil once they are verified
}

func (s *scannedStreams) Has(stream string) bool {
	selected := s.tail.selects(stream)
	if selected && s.seen != nil {
		s.seen[stream] = true
	}
	return selected
}

func (s *scannedStreams) Each(ctx context.Context, f func(*catalog.Stream)) error {
	names := slices.Sorted(maps.Keys(s.seen))
	s.seen = nil
	for page := range slices.Chunk(names, catalog.MaxPage) {
		streams, err := s.tail.catalog.FindStreams(ctx, page)
		if err != nil {
			return err
		}
		for i := range streams {
			f(&streams[i])
		}
	}
	return nil
}

func (*scannedStreams) Advance(string, segment.Pos, segment.Seq) error { return nil }

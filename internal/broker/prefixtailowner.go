package broker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// ownerWait is how long one read at an owner waits for rows. A position among unpublished rows is also
// resolved that often, which limits how far a rebuild can move it back.
const ownerWait = 5 * time.Second

var (
	errNoOwner   = errors.New("the chain has no owner to read from")
	errNotOnDisk = errors.New("the position is not on the owner's disk")
)

func (t *prefixTail) onDisk(ctx context.Context) bool {
	log := t.LogOf(t.chain)
	if !log.Exists() {
		return false
	}
	first, _, err := log.Span(ctx)
	return err == nil && first <= t.at.Next
}

// readAtOwner reads the owner's disk to its end. A follower continues for as long as that works.
func (t *prefixTail) readAtOwner(ctx context.Context, row *catalog.ChainRow, mirrored *mirrorWatch) error {
	var wait time.Duration
	if t.waits {
		wait = ownerWait
	}
	for {
		err := t.out.passed(ctx, t.at)
		if err != nil {
			return err
		}
		if log := t.LogOf(t.chain); log.Exists() {
			err = t.readLog(ctx, log, row, wait)
		} else {
			err = t.readRemote(ctx, row, wait)
		}
		if err != nil {
			return err
		}
		if !t.waits {
			return nil
		}
		mirrored.close()
		if unpublished := t.at.Term != 0; unpublished && time.Since(t.resolved) >= ownerWait {
			if *row, err = t.resolve(ctx); err != nil {
				return err
			}
		}
	}
}

// continueIn checks that the position is in the history of an owner that is already serving.
func (t *prefixTail) continueIn(ctx context.Context, term segment.Term, row *catalog.ChainRow) error {
	if replaced := term < max(t.at.Term, row.Term); replaced {
		return errNoOwner
	}
	if t.at.Term == 0 || t.at.Term == term {
		return nil
	}
	next := t.at.Next
	if _, err := t.resolve(ctx); err != nil {
		return err
	}
	if t.at.Next != next {
		return catalog.ErrForked
	}
	return nil
}

func (t *prefixTail) readLog(ctx context.Context, log Log, row *catalog.ChainRow, wait time.Duration) error {
	if _, _, err := log.Span(ctx); err != nil {
		return logError(err)
	}
	if err := t.continueIn(ctx, log.term, row); err != nil {
		return err
	}
	end, liveAt, err := t.awaitSelected(ctx, log, wait)
	if err != nil {
		return logError(err)
	}
	return logError(t.readDisk(ctx, log, end, liveAt))
}

func logError(err error) error {
	if _, notLocal := errors.AsType[*localtier.NotLocalError](err); notLocal {
		return errNotOnDisk
	}
	if LogStopped(err) || Moved(err) {
		return errNoOwner
	}
	return err
}

// awaitSelected passes the rows of other streams by the log's index, until there are selected rows
// before end or the time is up. liveAt is a time at which none of those rows was trimmed, or zero.
func (t *prefixTail) awaitSelected(ctx context.Context, log Log, wait time.Duration) (end segment.Seq, liveAt time.Time, _ error) {
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	writer := log.epoch.writer
	for {
		ends, next, err := writer.StreamEnds(ctx, t.chain.Shard, t.at.Next)
		if err != nil {
			return 0, liveAt, err
		}
		if t.LogOf(t.chain) != log { // the index may be that of a later term
			return 0, liveAt, localtier.ErrNotOwner
		}
		for stream := range ends {
			if t.selects(stream) {
				return next, liveAt, nil
			}
		}
		t.advance(log.term, next)
		if waiting.Err() != nil {
			return t.at.Next, liveAt, context.Cause(ctx)
		}
		if err := writer.Await(waiting, t.chain.Shard, t.at.Next); err != nil && waiting.Err() == nil {
			return 0, liveAt, err
		}
		liveAt = time.Now() // only a published row can be trimmed, so one that is read at once is live
	}
}

// readDisk delivers the selected rows before end.
func (t *prefixTail) readDisk(ctx context.Context, log Log, end segment.Seq, liveAt time.Time) error {
	if end <= t.at.Next {
		return nil
	}
	all := localShardRows(ctx, log.epoch.writer, t.chain, t.at.Next, end-1)
	trims := trimFilter{catalog: t.catalog, erasures: t.erasures, chain: t.chain, liveAt: liveAt}
	err := t.deliver(ctx, log.term, trims.apply(ctx, func(yield func(coldload.ShardRow, error) bool) {
		for row, err := range all {
			if (err != nil || t.selects(row.Stream)) && !yield(row, err) {
				return
			}
		}
	}))
	if err != nil {
		return err
	}
	t.advance(log.term, end)
	return nil
}

// ownerResponse starts a read at another writer. It forwards the caller's token, so the owner checks it again.
func (t *prefixTail) ownerResponse(ctx context.Context, r Range, wait time.Duration) (_ Upstream, end func(), _ error) {
	if !t.asksOwners() {
		return nil, nil, errNoOwner
	}
	owner := t.peers.recentOwner(ctx, t.chain)
	if owner == "" || t.peers.silent(ctx, owner) {
		return nil, nil, errNoOwner
	}
	watched, stop := t.peers.whileOwner(ctx, t.chain, owner)
	up, err := t.peers.remote.Read(watched, owner, t.caller, RemoteRead{Chain: t.chain, Prefix: &t.prefix, Range: r, Wait: &wait})
	if err != nil {
		stop()
		return nil, nil, errNoOwner
	}
	return up, func() { up.Close(); stop() }, nil
}

func (t *prefixTail) readRemote(ctx context.Context, row *catalog.ChainRow, wait time.Duration) error {
	up, end, err := t.ownerResponse(ctx, Range{From: t.pos(t.at.Next)}, wait)
	if err != nil {
		return err
	}
	defer end()
	start := up.Start()
	if start.Term == 0 || start.Chain != t.chain {
		return errNoOwner
	}
	if start.Resume == nil {
		return errNotOnDisk
	}
	if err := t.continueIn(ctx, start.Term, row); err != nil {
		return err
	}
	if err := t.deliver(ctx, start.Term, t.rowsOf(up)); err != nil {
		return err
	}
	t.advance(start.Term, start.Resume.From.Seq)
	return nil
}

func (t *prefixTail) rowsOf(up Upstream) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		for {
			row, err := up.Next()
			switch {
			case errors.Is(err, ErrOpenTransaction):
				t.open, err = 0, ErrOpenTransaction
			case errors.Is(err, io.EOF):
				return
			case err != nil:
				err = errNoOwner // the bucket and the mirror report a lasting failure in their own terms
			}
			if !yield(row.ShardRow, err) || err != nil {
				return
			}
		}
	}
}

// seekEnd returns the position after every row that is acknowledged now.
func (t *prefixTail) seekEnd(ctx context.Context) (streamops.ShardPosition, error) {
	_, row, err := t.streams.Resolve(witness.Reading(ctx, t.chain), t.chain, t.at)
	if err != nil {
		return t.at, err
	}
	published := streamops.PublishedPosition(max(row.NextSeq, 1))
	if row.Closed {
		return published, nil
	}
	if term, next := t.endAtOwner(ctx); term != 0 && term >= row.Term {
		return published.In(term, max(next, published.Next)), nil
	}
	if origin, _ := t.chainOrigin(ctx, t.chain, segment.Pos{}); origin.Term != 0 || !t.needsNoOwner(origin) {
		return published, fmt.Errorf("%w: the end of shard %d is unknown, because its writer cannot be asked; retry, or see strandline status", ErrUnpublished, t.chain.Shard)
	}
	mirrored, err := t.mirroredEnd(ctx, t.chain)
	if err != nil {
		return published, err
	}
	// The chain is read again, because an upload removes rows from the mirror.
	if _, row, err = t.streams.Resolve(ctx, t.chain, published); err != nil {
		return published, err
	}
	published = streamops.PublishedPosition(max(row.NextSeq, 1))
	return published.In(mirrored.Term, max(mirrored.Seq+1, published.Next)), nil
}

// endAtOwner returns term 0 if the owner cannot be asked.
func (t *prefixTail) endAtOwner(ctx context.Context) (_ segment.Term, next segment.Seq) {
	if log := t.LogOf(t.chain); log.Exists() {
		if _, next, err := log.Span(ctx); err == nil {
			return log.term, next
		}
	}
	up, end, err := t.ownerResponse(ctx, Range{From: t.pos(1), FromEnd: true}, 0)
	if err != nil {
		return 0, 0
	}
	defer end()
	if start := up.Start(); start.Chain == t.chain && start.Resume != nil {
		return start.Term, start.Resume.From.Seq
	}
	return 0, 0
}

// TailPrefixOwned is the part of another process's prefixTail that only a chain's owner can serve. It
// waits for rows of the prefix from r.From on, and yields those that its disk has then. With r.FromEnd it yields none.
// Start.Resume follows the rows. It is nil if r.From is no longer on the disk.
func (s *Session) TailPrefixOwned(ctx context.Context, prefix string, shard segment.Shard, r Range, wait time.Duration) (Start, iter.Seq2[Row, error]) {
	rights, err := s.rightsWithin(access.View, prefix)
	if err != nil {
		return Start{}, failed(err)
	}
	log := s.LogOf(segment.Chain{Epoch: r.From.Epoch, Shard: shard})
	if !log.Exists() {
		return Start{}, failed(&localtier.NotOwnerError{Shard: shard})
	}
	start := Start{Origin: Origin{Chain: log.chain, Term: log.term}}
	t := s.newPrefixTail(tailOptions{prefix: prefix}, rights.Streams, log.chain, streamops.PublishedPosition(r.From.Seq), nil)
	var end segment.Seq
	var liveAt time.Time
	if r.FromEnd {
		_, end, err = log.Span(ctx)
		t.at = streamops.PublishedPosition(end)
	} else {
		waiting, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		defer onClose(s.opts.Stopping, func() { cancel(ErrStopping) })()
		end, liveAt, err = t.awaitSelected(waiting, log, min(wait, ownerWait))
	}
	if errors.Is(logError(err), errNotOnDisk) {
		return start, func(func(Row, error) bool) {}
	}
	if err != nil {
		return Start{}, failed(err)
	}
	start.Resume = &Range{From: log.pos(max(end, 1))}
	return start, func(yield func(Row, error) bool) {
		t.out = eachRow(func(row *Row) bool { return yield(*row, nil) })
		switch err := t.readDisk(ctx, log, end, liveAt); {
		case IsAny(err, ErrOpenTransaction, errReread): // the caller asks again
			s.stoppedAtOpen.Store(true)
		case errors.Is(logError(err), errNotOnDisk):
			yield(Row{}, errTooManyTurns)
		case err != nil && !errors.Is(err, errLimit):
			yield(Row{}, err)
		}
	}
}

// eachRow is a tailOutput that needs no positions. Returning false ends the read with errLimit.
type eachRow func(*Row) bool

func (f eachRow) row(_ context.Context, row *Row, _ streamops.ShardPosition) error {
	if f(row) {
		return nil
	}
	return errLimit
}

func (eachRow) passed(context.Context, streamops.ShardPosition) error { return nil }

package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// PrefixFollow selects the rows of all streams whose name starts with Prefix, within the caller's limits.
type PrefixFollow struct {
	Prefix string
	Since  time.Time
	Filter *Filter // may be nil
	Limit  int     // 0 is no limit
	Follow bool    // wait for new rows
	// FromEnd starts with the last Tail rows, instead of the first ones.
	FromEnd bool
	Tail    int
	// After is a position that an earlier call has sent. It overrides FromEnd.
	After string
}

// FollowPrefix is the read of a prefix cursor without a stored position. It calls send with batches of rows,
// each stream in order, and the position after them. The first batch is empty, and so are heartbeats.
// It omits rows that are deleted before it reaches them.
func (s *Session) FollowPrefix(ctx context.Context, q PrefixFollow, send func(rows [][]Row, position string) error) error {
	rights, err := s.rightsWithin(access.View, q.Prefix)
	if err := cmp.Or(err, streamops.CheckPrefix(q.Prefix)); err != nil {
		return err
	}
	f := &prefixFollower{
		Session: s.askingOwners(), allowed: rights.Streams, queues: s.newPrefixQueues(), send: send, left: cmp.Or(q.Limit, math.MaxInt),
		options: tailOptions{prefix: q.Prefix, since: q.Since, filter: q.Filter, waits: q.Follow, skipExpired: true},
	}
	defer f.queues.close()
	if f.at, err = f.startOf(ctx, &q); err != nil {
		return err
	}
	if err := f.flush(nil); err != nil {
		return err
	}
	defer func() { s.stoppedAtOpen.Store(f.StoppedAtTransaction()) }()
	for err := f.readEpochs(ctx); err != nil; err = f.readEpochs(ctx) {
		if err := f.awaitRetry(ctx, err); err != nil {
			return err
		}
	}
	if f.at.Epoch < f.mustReach && f.left > 0 && !f.StoppedAtTransaction() {
		return fmt.Errorf("%w: a reshard has not closed epoch %d yet, so newer rows are missing; retry, or see strandline status", ErrUnpublished, f.at.Epoch)
	}
	return f.flushOmitted()
}

// prefixFollower is one call of FollowPrefix.
type prefixFollower struct {
	*Session
	options tailOptions
	allowed access.Prefixes
	queues  *prefixQueues
	at      *streamops.Receipt // has every shard, in order
	left    int                // rows until the limit
	send    func([][]Row, string) error
	flushed time.Time
	sentAt  string // the position that was sent then

	mustReach segment.Epoch // the newest epoch in which a tail has counted rows

	failingSince time.Time // when the last outage began
	retried      time.Time // when the reads last began again
	workedUntil  time.Time // when the shard that failed last had made progress
	sendFailed   bool      // the position is past rows that the caller may lack
}

func startOfEpoch(top *catalog.Topology) *streamops.Receipt {
	at := &streamops.Receipt{Epoch: top.Epoch}
	for shard := range segment.Shard(top.Shards) {
		at.Shards = append(at.Shards, streamops.ShardReceipt{Shard: shard, At: streamops.PublishedPosition(1)})
	}
	return at
}

func (s *Session) readableEpochs(ctx context.Context) ([]catalog.Topology, error) {
	tops, err := s.streams.EpochsAfter(ctx, 0)
	if err != nil {
		return nil, err
	}
	if len(tops) == 0 {
		return nil, ErrNoEpoch
	}
	return tops, nil
}

func (f *prefixFollower) startOf(ctx context.Context, q *PrefixFollow) (*streamops.Receipt, error) {
	if q.FromEnd && q.After == "" {
		return f.beforeLastRows(ctx, q.Tail)
	}
	tops, err := f.readableEpochs(ctx)
	if err != nil {
		return nil, err
	}
	if q.After == "" {
		return startOfEpoch(&tops[0]), nil
	}
	if at, ok := streamops.ParseReceipt(q.After); ok && at.Generation == 0 {
		sameShard := func(a, b streamops.ShardReceipt) bool { return a.Shard == b.Shard }
		if top := catalog.EpochIn(tops, at.Epoch); top != nil && slices.EqualFunc(at.Shards, startOfEpoch(top).Shards, sameShard) {
			return at, nil
		}
	}
	return nil, fmt.Errorf("%w: after=%.64q: use a position that a follow of a prefix in this deployment has sent", ErrInvalid, q.After)
}

// prefixEnds returns the end of every chain of the newest epoch.
func (s *Session) prefixEnds(ctx context.Context, prefix string) (*streamops.Receipt, error) {
	tops, err := s.readableEpochs(ctx)
	if err != nil {
		return nil, err
	}
	return s.epochEnds(ctx, prefix, &tops[len(tops)-1])
}

func (s *Session) epochEnds(ctx context.Context, prefix string, top *catalog.Topology) (_ *streamops.Receipt, err error) {
	ends := startOfEpoch(top)
	for i := range ends.Shards {
		end := &ends.Shards[i]
		if end.At, err = s.view().ChainEnd(ctx, ends.Chain(end.Shard), prefix); err != nil {
			return nil, err
		}
	}
	return ends, nil
}

// maxPrefixTail bounds the rowMarks that are kept for each chain.
const maxPrefixTail = 100_000

// errEnough ends the read of a part of a chain.
var errEnough = errors.New("the read has reached its last row")

// rowMark is a row's place in its chain and in time.
type rowMark struct {
	seq  segment.Seq
	time int64
}

// beforeLastRows returns the position before the last n rows, which can be in an earlier epoch.
func (f *prefixFollower) beforeLastRows(ctx context.Context, n int) (*streamops.Receipt, error) {
	if n > maxPrefixTail {
		return nil, fmt.Errorf("%w: a prefix's tail is limited to %d rows; use since instead", ErrInvalid, maxPrefixTail)
	}
	tops, err := f.readableEpochs(ctx)
	if err != nil {
		return nil, err
	}
	var start *streamops.Receipt
	for i := range slices.Backward(tops) {
		at, err := f.epochEnds(ctx, f.options.prefix, &tops[i])
		if err != nil {
			return nil, err
		}
		found, err := f.moveBack(ctx, at, n)
		if err != nil {
			return nil, err
		}
		if found > 0 {
			f.mustReach = max(f.mustReach, at.Epoch)
		}
		if found > 0 || start == nil {
			start = at
		}
		if n -= found; n == 0 {
			break
		}
	}
	return start, nil
}

// moveBack moves an epoch's ends back by up to n rows, and returns their number. Shards have no common order,
// so timestamps decide between them.
func (f *prefixFollower) moveBack(ctx context.Context, at *streamops.Receipt, n int) (moved int, err error) {
	last := make([][]rowMark, len(at.Shards))
	for i, end := range at.Shards {
		if last[i], err = f.lastRows(ctx, at.Chain(end.Shard), end.At, n); err != nil {
			return 0, err
		}
	}
	for ; moved < n; moved++ {
		newest := -1
		for i, rows := range last {
			if len(rows) > 0 && (newest < 0 || rows[len(rows)-1].time > last[newest][len(last[newest])-1].time) {
				newest = i
			}
		}
		if newest < 0 {
			break
		}
		rest, start := len(last[newest])-1, &at.Shards[newest].At
		*start, last[newest] = start.In(start.Term, last[newest][rest].seq), last[newest][:rest]
	}
	return moved, nil
}

// lastRows returns at least the last n selected rows before end, or all. It reads ever longer parts of the chain, newest first.
func (f *prefixFollower) lastRows(ctx context.Context, chain segment.Chain, end streamops.ShardPosition, n int) (rows []rowMark, _ error) {
	const firstSeqs, growth = 1024, 8
	o := f.options
	o.waits = false
	for before, seqs := end.Next, segment.Seq(firstSeqs); before > 1 && len(rows) < n; seqs *= growth {
		from := before - min(seqs, before-1)
		var found []rowMark
		_, err := f.newPrefixTail(o, f.allowed, chain, end.In(end.Term, from)).run(ctx, func(row *Row, _ *chainread.Read) error {
			if row.Seq >= before {
				return errEnough
			}
			found = append(found[max(len(found)-n, 0):], rowMark{row.Seq, row.Time})
			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			return nil, err
		}
		rows, before = append(found, rows...), from
	}
	return rows, nil
}

func (f *prefixFollower) flush(rows [][]Row) error {
	f.flushed, f.sentAt = time.Now(), f.at.String()
	err := f.send(rows, f.sentAt)
	f.sendFailed = err != nil
	return err
}

// omittedEvery is how often a filtered follower sends its position while no row matches.
const omittedEvery = time.Second

// flushOmitted sends the position if a filter has moved it since the last batch.
func (f *prefixFollower) flushOmitted() error {
	if f.options.filter == nil || f.at.String() == f.sentAt {
		return nil
	}
	return f.flush(nil)
}

// readEpochs continues from the position that was sent.
func (f *prefixFollower) readEpochs(ctx context.Context) error {
	for more := true; more; {
		finished, err := f.readEpoch(ctx)
		if err != nil {
			return err
		}
		if !finished {
			return nil
		}
		if more, err = f.nextEpoch(ctx); err != nil {
			return err
		}
	}
	return nil
}

// recoveredAfter is how long a failed shard must be readable again for its outage to be over. The rows of
// other shards do not count, or they would hide that this one delivers none.
const recoveredAfter = 10 * time.Second

// awaitRetry returns the failure, unless a follow is to outlast it as the follow of a stream does.
func (f *prefixFollower) awaitRetry(ctx context.Context, failure error) error {
	mayRetry := f.options.waits && !f.sendFailed && ctx.Err() == nil
	if !mayRetry || !chainread.IsOutage(failure) {
		return failure
	}
	if isNewOutage := f.failingSince.IsZero() || f.workedUntil.Sub(f.retried) > recoveredAfter; isNewOutage {
		f.failingSince = time.Now()
	}
	if time.Since(f.failingSince) > feed.Patience {
		return failure
	}
	err := f.wait(ctx, nil, f.opts.FollowPoll)
	f.retried = time.Now()
	return err
}

// readEpoch reports whether it has sent every row of a closed epoch.
func (f *prefixFollower) readEpoch(ctx context.Context) (finished bool, _ error) {
	defer f.queues.dropAll()
	f.restartQueues(ctx)
	for f.left > 0 {
		f.queues.snapshot()
		hadRows, err := f.sendQueued(ctx)
		if err != nil {
			return false, err
		}
		if hadRows {
			continue
		}
		ends := map[tailEnd]int{}
		for _, q := range f.queues.inOrder() {
			if q.seen.err != nil {
				f.workedUntil = q.seen.passedAt
				return false, fmt.Errorf("read shard %d: %w", q.chain.Shard, q.seen.err)
			}
			ends[q.seen.end]++
		}
		if ends[tailRunning] == 0 {
			f.stoppedAtOpen.Store(ends[tailHeld] > 0)
			return ends[tailFinished] == len(f.at.Shards), nil
		}
		if err := f.flushOmitted(); err != nil {
			return false, err
		}
		pause := feed.HeartbeatEvery
		if f.options.filter != nil {
			pause = omittedEvery
		}
		if err := f.wait(ctx, f.queues.wake, pause); err != nil {
			return false, err
		}
	}
	return false, nil
}

// restartQueues reads every chain from the position that was sent.
func (f *prefixFollower) restartQueues(ctx context.Context) {
	f.queues.dropAll()
	for _, from := range f.at.Shards {
		f.queues.start(ctx, f.newPrefixTail(f.options, f.allowed, f.at.Chain(from.Shard), from.At))
	}
}

// sendQueued reports whether the queues had rows. Those that have waited for a slow client are checked again.
func (f *prefixFollower) sendQueued(ctx context.Context) (hadRows bool, _ error) {
	batch := f.queues.take(f.left)
	waited := slices.DeleteFunc(slices.Clone(batch), func(t takenRows) bool { return time.Since(t.queued) < chainread.TrimCheckEvery })
	deleted, err := f.anyDeleted(ctx, waited)
	if err != nil {
		return false, err
	}
	if deleted {
		f.restartQueues(ctx)
		return true, nil
	}
	for _, q := range f.queues.byChain {
		if q.drained() {
			q.from = q.seen.passed
		}
		f.at.Shards[q.chain.Shard].At = q.from
	}
	if len(batch) == 0 {
		return false, nil
	}
	var rows [][]Row
	for _, taken := range batch {
		rows = append(rows, taken.rows...)
	}
	for _, some := range rows {
		f.left -= len(some)
	}
	return true, f.flush(rows)
}

// wait returns after a signal or a time, and sends a heartbeat if one is due.
func (f *prefixFollower) wait(ctx context.Context, wake <-chan struct{}, limit time.Duration) error {
	select {
	case <-wake:
	case <-time.After(min(limit, feed.HeartbeatEvery-time.Since(f.flushed))):
	case <-f.opts.Stopping:
		return fmt.Errorf("%w: reconnect to this or another server and resume after the last position", ErrStopping)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	wakeup.Yield(ctx)
	if time.Since(f.flushed) < feed.HeartbeatEvery {
		return nil
	}
	return f.flush(nil)
}

// nextEpoch reports false if there is none yet, and the follower does not wait.
func (f *prefixFollower) nextEpoch(ctx context.Context) (bool, error) {
	for {
		later, err := f.streams.EpochsAfter(ctx, f.at.Epoch)
		if err != nil {
			return false, err
		}
		if len(later) > 0 {
			f.at = startOfEpoch(&later[0])
			return true, nil
		}
		if !f.options.waits {
			return false, nil
		}
		if err := f.wait(ctx, nil, f.opts.FollowPoll/4); err != nil {
			return false, err
		}
	}
}

package chainread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// An owner that has lost the catalog acknowledges slots that only the bucket has. In the catalog it looks like an
// idle owner, so a finite read that it does not serve checks the bucket for such slots, and waits for their absorb.

const (
	// absorbWait is how long a read waits for that, before it needs the owner.
	absorbWait                     = 5 * time.Second
	firstAbsorbPoll, maxAbsorbPoll = 5 * time.Millisecond, 250 * time.Millisecond
	probesAtOnce                   = 16
	// A probe that took slowFailure to fail is not repeated for retryProbeAfter, so that reads go to the owner at once.
	slowFailure, retryProbeAfter = time.Second, 5 * time.Second
)

// EndFinder is the part of a *witness.Monitor that reads use.
type EndFinder interface {
	FindEnd(ctx context.Context, c segment.Chain, from segment.ID) (witness.End, error)
}

// ConfirmEnd returns nil once the catalog has every slot of a chain that was acknowledged before the call. The row must
// have been read during the caller's request. If stream is not empty, only slots that may have its rows count.
func (r *Reader) ConfirmEnd(ctx context.Context, row *catalog.ChainRow, stream string) error {
	if hasWriter := row.Term > 0 && !row.Closed; !hasWriter || !r.ownersStore() {
		return nil
	}
	if clean, err := r.endedCleanly(ctx, row); clean || err != nil {
		return err
	}
	tail, err := r.endProbes.of(row.Chain).run(ctx, func() (bucketTail, error) { return r.probeTail(ctx, row) })
	if err != nil {
		return err
	}
	if !tail.mayHaveRowsOf(stream) {
		return nil
	}
	return r.awaitAbsorb(ctx, row.Chain, tail.Next)
}

// ownersStore reports whether any owner can have acknowledged a slot that the catalog lacks.
func (r *Reader) ownersStore() bool { return r.Catalog.Server().Separate() && !r.Indexed }

// ConfirmEnds is ConfirmEnd for several chains, concurrently. onlyStream may be nil. The results are in the order of the rows.
func (r *Reader) ConfirmEnds(ctx context.Context, rows []catalog.ChainRow, onlyStream map[segment.Chain]string) []error {
	errs := make([]error, len(rows))
	if !r.ownersStore() {
		return errs
	}
	var probes errgroup.Group
	probes.SetLimit(probesAtOnce)
	for i := range rows {
		probes.Go(func() error {
			errs[i] = r.ConfirmEnd(wakeup.Of(ctx).Start(ctx, rows[i].Chain.String()), &rows[i], onlyStream[rows[i].Chain])
			return nil
		})
	}
	_ = probes.Wait() // the results are in errs
	return errs
}

// UnlessUnchecked is for a request that accepts only published rows, and so must work without the first bucket.
// It drops a failure of ConfirmEnd only if that bucket could not be probed at all.
func UnlessUnchecked(err error) error {
	if _, unprobed := errors.AsType[unprobedError](err); unprobed {
		return nil
	}
	return err
}

// unprobedError is a failure of the bucket before a probe has found any slot.
type unprobedError struct{ error }

func (e unprobedError) Unwrap() error { return e.error }

// confirmPublished makes a read of published rows include the stored slots, even at their owner.
func (v *View) confirmPublished(ctx context.Context, q *Query) error {
	endsInCatalog := q.Prefix != nil && q.To != segment.Pos{}
	if !q.Published || q.EndConfirmed || endsInCatalog || !v.ownersStore() {
		return nil
	}
	row, err := v.Catalog.Chain(ctx, v.NewestChain(Selection{Stream: q.Stream, Chain: q.Chain}))
	if errors.Is(err, catalog.ErrNotFound) { // the read reports that
		return nil
	}
	if err != nil {
		return err
	}
	if endsBeforeSlots(q.To, &row) {
		return nil
	}
	return UnlessUnchecked(v.ConfirmEnd(ctx, &row, q.Stream))
}

// endsBeforeSlots reports whether a read's bound, if it has one, is among the rows that the catalog has absorbed.
func endsBeforeSlots(to segment.Pos, row *catalog.ChainRow) bool {
	return to != segment.Pos{} && to.Less(segment.Pos{Epoch: row.Epoch, Seq: row.NextSeq})
}

// endedCleanly needs no query while the term has a lease, which a clean stop releases.
func (r *Reader) endedCleanly(ctx context.Context, row *catalog.ChainRow) (bool, error) {
	if time.Now().Before(row.LeaseEnd) {
		return false, nil
	}
	clean, err := stranded.CleanTerms(ctx, r.Catalog, row.Chain)
	return slices.Contains(clean, row.Term), err
}

// bucketTail is the slots that the catalog lacked after a probe.
type bucketTail struct {
	witness.End
	unabsorbed int
}

func (t *bucketTail) mayHaveRowsOf(stream string) bool {
	if t.unabsorbed == 0 {
		return false
	}
	if t.unabsorbed > 1 || t.Last == nil {
		return true
	}
	if stream == "" {
		return t.Last.Slot.Next > t.Last.Slot.Base
	}
	return slices.ContainsFunc(t.Last.Chunks, func(c segment.Chunk) bool { return c.Stream == stream })
}

// probeTail reads the chain's row after the bucket, because a slot that was absorbed and deleted meanwhile looks absent.
func (r *Reader) probeTail(ctx context.Context, row *catalog.ChainRow) (bucketTail, error) {
	for from := row.AbsorbedEnd; ; {
		end, err := r.Ends.FindEnd(ctx, row.Chain, from)
		if bucketFailed := err != nil && catalog.KindOf(err) == nil; bucketFailed && end.Next == from {
			return bucketTail{}, unprobedError{err}
		}
		if err != nil {
			return bucketTail{}, err
		}
		after, err := r.Catalog.Chain(ctx, row.Chain)
		if err != nil {
			return bucketTail{}, err
		}
		if after.Closed {
			return bucketTail{}, nil
		}
		if end.Next >= after.Condemned {
			return bucketTail{End: end, unabsorbed: int(end.Next - min(after.AbsorbedEnd, end.Next))}, nil
		}
		from = after.AbsorbedEnd
	}
}

// awaitAbsorb returns once the catalog has the slots before a position.
func (r *Reader) awaitAbsorb(ctx context.Context, c segment.Chain, next segment.ID) error {
	deadline := time.Now().Add(r.Delays().ForCatalog(absorbWait))
	for polls := 0; time.Now().Before(deadline); polls++ {
		if err := wakeup.Sleep(ctx, wakeup.Backoff(polls, firstAbsorbPoll, maxAbsorbPoll)); err != nil {
			return err
		}
		row, err := r.Catalog.Chain(ctx, c)
		if err != nil {
			return err
		}
		if row.AbsorbedEnd >= next || row.Closed {
			return nil
		}
	}
	return &witness.UnregisteredError{Key: segment.SlotKey(c, next-1), Shard: c.Shard, Temporary: true}
}

// endProbes has each chain's sharedProbe. The zero value is ready to use.
type endProbes struct {
	mu      sync.Mutex
	byChain map[segment.Chain]*sharedProbe
}

func (e *endProbes) of(c segment.Chain) *sharedProbe {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byChain == nil {
		e.byChain = map[segment.Chain]*sharedProbe{}
	}
	if e.byChain[c] == nil {
		e.byChain[c] = &sharedProbe{probes: wakeup.NewFresh[probeResult]()}
	}
	return e.byChain[c]
}

// sharedProbe lets concurrent reads share a probe, and also its failure.
type sharedProbe struct {
	probes *wakeup.Fresh[probeResult]

	// Only the probe that is running uses these.
	slowFailure error
	retryAt     time.Time
}

type probeResult struct {
	tail bucketTail
	err  error
}

func (p *sharedProbe) run(ctx context.Context, probe func() (bucketTail, error)) (bucketTail, error) {
	got, err := p.probes.Do(ctx, func() (probeResult, error) {
		began := time.Now()
		if began.Before(p.retryAt) {
			return probeResult{err: p.slowFailure}, nil
		}
		tail, err := probe()
		if err != nil && ctx.Err() != nil { // the failure is only this read's
			return probeResult{}, err
		}
		if errors.Is(err, objstore.ErrUnavailable) && time.Since(began) >= slowFailure {
			p.slowFailure, p.retryAt = err, time.Now().Add(retryProbeAfter)
		}
		return probeResult{tail, err}, nil
	})
	if errors.Is(err, wakeup.ErrNoTurn) {
		return bucketTail{}, fmt.Errorf("check the bucket for the newest rows: %w", err)
	}
	return got.tail, cmp.Or(err, got.err)
}

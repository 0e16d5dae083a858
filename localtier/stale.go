package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// rollbackGuard makes sure that a shard notices when the catalog loses its term or its slots.
// It is safe for concurrent use.
type rollbackGuard struct {
	*shardenv.Env
	shard interface{ ChainRow() catalog.ChainRow }
	lease *leasePeriod

	unconfirmed atomic.Bool // the witness must advance before the next upload
	lapsed      atomic.Bool // the lease expired since the witness was last checked
}

// confirmLater makes the next upload advance the witness first.
func (g *rollbackGuard) confirmLater() { g.unconfirmed.Store(true) }

// noteLapse records that the lease had expired before it was renewed.
func (g *rollbackGuard) noteLapse() { g.lapsed.Store(true) }

// confirm advances the witness and verifies that the catalog still has the row. From then on,
// the loss of its term, fence or void slots is detected.
func (g *rollbackGuard) confirm(ctx context.Context, row catalog.ChainRow) error {
	if err := g.Witness.Advance(ctx); err != nil {
		return err
	}
	_, err := g.stillHas(ctx, row)
	return err
}

// pauseOldOwner advances the witness, so that an owner that is storing slots pauses; see successorWatch.
func (g *rollbackGuard) pauseOldOwner(ctx context.Context) error {
	if !g.Catalog.Server().Separate() {
		return nil
	}
	return g.Witness.Advance(ctx)
}

// stillHas fails if the chain has moved backwards since the row was read.
// It returns the current row.
func (g *rollbackGuard) stillHas(ctx context.Context, row catalog.ChainRow) (catalog.ChainRow, error) {
	now, err := g.Catalog.Chain(ctx, g.Chain)
	if err != nil {
		return now, fmt.Errorf("read the chain row: %w", err)
	}
	lostTerm := now.Term < row.Term
	reissuedTerm := now.Term == row.Term && now.Owner != row.Owner
	lostSlots := now.AbsorbedEnd < row.AbsorbedEnd
	if lostTerm || reissuedTerm || lostSlots {
		return now, witness.Stale("chain %s was at term %d and position %d, and is now at term %d and position %d", g.Chain, row.Term, row.AbsorbedEnd, now.Term, now.AbsorbedEnd)
	}
	return now, nil
}

// confirmTerm makes the loss of a new term detectable, before the term acknowledges anything. A writer that
// displaced nobody may start while the bucket rejects writes; its publisher then confirms the term first.
func (g *rollbackGuard) confirmTerm(ctx context.Context, row catalog.ChainRow, previousOwner segment.UUID) error {
	row = g.withOwnTerm(row)
	err := g.confirm(ctx, row)
	var storeErr *objstore.Error
	bucketFailed := errors.As(err, &storeErr) && ctx.Err() == nil
	if !bucketFailed {
		return err
	}
	displacedNobody := previousOwner == g.Owner() || previousOwner == uuid.Nil
	if !displacedNobody {
		return err
	}
	if _, err := g.stillHas(ctx, row); err != nil { // a failover may have lost the term meanwhile
		return err
	}
	g.confirmLater()
	g.Logger.Warn("cannot record the new term in the bucket; retrying before the first upload", "chain", g.Chain.String(), "error", err)
	return nil
}

// withOwnTerm sets this writer's owner and term in a row, which may have been read after they were lost.
func (g *rollbackGuard) withOwnTerm(row catalog.ChainRow) catalog.ChainRow {
	row.Owner, row.Term = g.Owner(), g.Term()
	return row
}

// reconfirm advances the witness if that was postponed until the next upload.
func (g *rollbackGuard) reconfirm(ctx context.Context) error {
	if !g.unconfirmed.Swap(false) {
		return nil
	}
	err := g.confirm(ctx, g.shard.ChainRow())
	if err != nil {
		g.confirmLater()
	}
	return err
}

// checkAfterLapse checks the witness before a shared acknowledgement, if this writer may have been frozen
// or cut off. Another one may have owned the chain meanwhile, and a restored catalog would not show that.
func (g *rollbackGuard) checkAfterLapse(ctx context.Context) error {
	leaseUnbroken := g.lease.Good() && !g.lapsed.Swap(false)
	if leaseUnbroken && !g.Witness.Overdue(g.Now()) {
		return nil
	}
	var err error
	if leaseUnbroken {
		err = g.Witness.Poll(ctx, g.Now()) // it checks too, and spares the following slots a GET each
	} else {
		err = g.Witness.Check(ctx)
	}
	if err != nil {
		g.lapsed.Store(true)
	}
	return err
}

// Registered returns the highest AbsorbedEnd that this writer has seen for a shard, and how often it
// has begun to register a slot again that the catalog had lost. Both are 0 unless it holds the shard.
func (w *Writer) Registered(shard segment.Shard) (end segment.ID, replays uint64) {
	if s := w.shard(shard); s != nil {
		return s.ChainRow().AbsorbedEnd, s.replays.Load()
	}
	return 0, 0
}

// pinAbsorbed returns a context whose catalog reads see every slot that this writer knows to be registered,
// or fail. After a failover that lost some, it fails with catalog.ErrUnavailable until they are replayed.
func (g *rollbackGuard) pinAbsorbed(ctx context.Context) (context.Context, error) {
	known := g.shard.ChainRow().AbsorbedEnd
	session, err := g.Catalog.Session(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the catalog's session: %w", err)
	}
	pinned := catalog.Within(ctx, session)
	row, err := g.Catalog.Chain(pinned, g.Chain)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, fmt.Errorf("read the chain row: %w", err)
	}
	if row.AbsorbedEnd < known {
		return nil, fmt.Errorf("%w: it lost recent uploads of shard %d, which the writer registers again; retry in a few seconds", catalog.ErrUnavailable, g.Chain.Shard)
	}
	return pinned, nil
}

// replay registers again the slots that the catalog had in seen and lacks in the later row.
func (s *shardLog) replay(ctx context.Context, seen, row catalog.ChainRow) error {
	if row.AbsorbedEnd >= seen.AbsorbedEnd {
		return nil
	}
	if err := s.witness.Check(ctx); err != nil {
		return err
	}
	if err := s.receipts.ReportLostSlots(ctx, s.receipts.PublishedNext()); err != nil {
		return err
	}
	for id := row.AbsorbedEnd; id < seen.AbsorbedEnd; id++ {
		s.replays.Add(1)
		_, err := absorb.Slot(ctx, s.catalog, s.bucket, s.chain, id, s.caller())
		if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, absorb.ErrStructural) {
			return witness.Stale("it lost slot %d of chain %s, which cannot be registered again (%v)", id, s.chain, err)
		}
		if err != nil {
			return s.absorbError(err)
		}
	}
	s.log.Warn("the catalog lost recent slots; registered them again from the bucket", "chain", s.chain.String(), "slots", seen.AbsorbedEnd-row.AbsorbedEnd)
	return nil
}

// continued reports whether the next slot builds on a fence. The fence was then registered,
// even if the catalog no longer says so, and must not be voided.
func (s *shardLog) continued(ctx context.Context, fence *segment.Slot) (bool, error) {
	next, err := absorb.Read(ctx, s.bucket, s.chain, fence.ID+1)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, absorb.ErrStructural) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return next.Footer.Slot.Prev == fence.UUID, nil
}

// witnessEvery is how often a writer polls the catalog for lost commits.
const witnessEvery = 5 * time.Second

// witnessLoop stops all shards once the catalog is found to be stale.
func (w *Writer) witnessLoop(ctx context.Context) {
	wakeup.Poll{Every: witnessEvery}.Repeat(ctx, func() {
		err := w.opts.witness.Poll(ctx, w.opts.Now())
		w.limits.mirror.NotePoll(err)
		w.limits.topics.Refresh()
		switch {
		case err == nil:
			w.replayLost(ctx)
			w.renewMirrorMarks(ctx)
			w.pollServer(ctx)
		case witness.IsStale(err):
			// Concurrently, so that no shard keeps serving while another records its stop.
			_ = w.each(func(s *shardLog) error {
				if !s.isStopped() {
					s.StopAndRecord(ctx, err)
				}
				return nil
			})
		}
	})
}

// blameCatalog replaces a symptom of a rollback during Open with its cause.
func (o Options) blameCatalog(ctx context.Context, err error) error {
	if errors.Is(err, catalog.ErrNotFound) || errors.Is(err, catalog.ErrConflict) || errors.Is(err, ErrLeftover) {
		if cause := o.witness.Check(ctx); witness.IsStale(cause) {
			return cause
		}
	}
	return err
}

// replayLost spares readers the wait for an idle shard's next lease renewal. After an upgrade, it also lets shards store slots.
func (w *Writer) replayLost(ctx context.Context) {
	mayStore, _ := w.limits.level.check(ctx) // the next poll retries
	rows, err := w.opts.Catalog.Chains(ctx)
	if err != nil {
		return // the lease renewal reports an outage
	}
	byChain := make(map[segment.Chain]catalog.ChainRow, len(rows))
	for i := range rows {
		byChain[rows[i].Chain] = rows[i]
	}
	_ = w.each(func(s *shardLog) error { // other failures are retried by the next poll
		row := byChain[s.chain]
		if mayStore && row.Term == s.term {
			s.storer.allowed.Store(true)
		}
		if err := s.StoppedBy(); err != nil || row.AbsorbedEnd >= s.ChainRow().AbsorbedEnd {
			return err
		}
		err := s.lookAgain(ctx)
		if witness.IsStale(err) {
			s.StopAndRecord(ctx, err)
		}
		return err
	})
}

package localtier

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// errAgain: the chain row moved on in a way that leaves the segment to be published;
// look again and go on at once.
var errAgain = errors.New("the position moved")

// errProbe means that the bucket is still down, so no slot was built.
var errProbe = errors.New("the bucket is still unreachable")

// publishLoop publishes sealed segments strictly in order: slot n+1 is not completed
// before slot n is absorbed or stored (see storer). Failures are tried again with back-off; segments queue
// locally meanwhile, and backpressure bounds them.
func (s *shardLog) publishLoop(ctx context.Context) {
	defer s.uploads.abandon(ctx)
	var logged time.Time
	doubt := true // the chain row is to be read again before anything is sent
	for tries := 0; ; {
		seg, ok := s.nextSealed(ctx, !doubt && tries == 0)
		if !ok {
			return
		}
		tctx, done := s.traced(s.stalls.publishing.Begin(ctx), Traced{Step: TracePublish, Segment: seg.ID, Bytes: seg.Bytes, Rows: int(seg.Next - seg.Base)})
		err := s.publish(tctx, seg, doubt)
		done(err)
		if err != nil && s.syncing.wait(ctx) != nil && ctx.Err() == nil {
			s.stalls.published(nil) // the log has failed, and reports that itself
			doubt = true
			continue
		}
		s.stalls.published(err)
		s.trackDenial(err)
		s.mirror.NoteUpload(err)
		doubt = doubtful(err)
		s.uploads.published(err)
		switch {
		case err == nil:
			tries, logged = 0, time.Time{}
			s.localMark.Retry(ctx)
			continue
		case ctx.Err() != nil || errors.Is(err, errCut):
			return
		case isFatal(err):
			s.StopAndRecord(ctx, err)
			return
		case errors.Is(err, errAgain):
			s.uploads.abandon(ctx)
			continue
		}
		// Retries can be a second apart on every shard, so not all of them are logged.
		if doing := fmt.Sprintf("publish segment %d", seg.ID); time.Since(logged) >= s.cfg.MaxBackoff {
			s.NoteFailure(doing, err)
			logged = time.Now()
		} else {
			s.record(doing, err)
		}
		s.uploads.abandon(ctx)
		if !pause(ctx, s.retryDelay(seg, tries, err)) {
			return
		}
		tries++
	}
}

// trackDenial keeps the writer unready while the bucket denies its uploads. Unlike an outage,
// that does not end without an operator.
func (s *shardLog) trackDenial(err error) {
	switch {
	case err == nil:
		s.denied.Store(nil)
	case errors.Is(err, objstore.ErrDenied):
		s.denied.Store(&ShardError{
			Chain: s.chain, Dir: s.dir, Doing: "upload", Err: err,
			Next: "rows stay on this disk until uploads are allowed: run strandline doctor",
		})
	}
}

// ready is nil while the shard accepts rows and may upload them.
func (s *shardLog) ready() error {
	err := s.Refusal()
	if denied := s.denied.Load(); err == nil && denied != nil {
		return denied
	}
	return err
}

// retryDelay is the pause after a failed publish. During an outage it stays short, so that
// the end is noticed soon, unless each attempt has to build a large slot.
func (s *shardLog) retryDelay(seg wal.SealedSegment, tries int, err error) time.Duration {
	cfg := s.cfg
	if errors.Is(err, errProbe) || isUnchecked(err) || catalogFailed(err) || s.silent.Load() && seg.Bytes <= smallSlot {
		cfg.MaxBackoff = cfg.outageBackoff
	}
	return backoff(cfg, tries, err)
}

// doubtful says that the chain row may not be what we last saw. A plain
// unavailability says nothing about it.
func doubtful(err error) bool {
	return err != nil && (!errors.Is(err, objstore.ErrUnavailable) && !errors.Is(err, catalog.ErrUnavailable) ||
		errors.Is(err, objstore.ErrAmbiguous) || errors.Is(err, catalog.ErrAmbiguous))
}

// backoff is full jitter over a doubling window, and no less than a store asked for in
// what failed.
func backoff(c Config, tries int, failed error) time.Duration {
	window := wakeup.Backoff(min(tries, 16), c.Backoff, c.MaxBackoff)
	return max(c.jitter(window), objstore.RetryAfter(failed))
}

func (c Config) jitter(window time.Duration) time.Duration {
	if c.Jitter != nil {
		return c.Jitter(window)
	}
	return time.Duration(rand.Int64N(int64(window)) + 1)
}

// nextSealed waits for the first sealed segment that is not absorbed. false: ctx
// ended or the shard stopped. If early is set, the segment can be one that the log is still syncing.
func (s *shardLog) nextSealed(ctx context.Context, early bool) (wal.SealedSegment, bool) {
	p := &s.progress
	s.syncing = nil
	var offer *syncingSegment
	var offered <-chan *syncingSegment
	if early {
		offered = s.offered
	}
	for {
		p.mu.Lock()
		stopped, changed := p.stopped != nil, p.changed
		if !stopped && len(p.sealed) > 0 && ctx.Err() == nil {
			defer p.mu.Unlock()
			return p.sealed[0], true
		}
		p.mu.Unlock()
		if stopped {
			return wal.SealedSegment{}, false
		}
		if offer != nil && s.isNext(offer) && ctx.Err() == nil {
			s.syncing = offer
			return offer.SealedSegment, true
		}
		select {
		case <-changed:
		case offer = <-offered:
			wakeup.Yield(ctx)
		case <-ctx.Done():
			return wal.SealedSegment{}, false
		}
	}
}

// publish takes one segment through 03 §2: build, place, absorb, checkpoint. It may
// be run again after any error and any crash.
func (s *shardLog) publish(ctx context.Context, seg wal.SealedSegment, doubt bool) error {
	if doubt {
		if err := s.resolveDoubt(ctx, seg.ID); err != nil {
			return err
		}
	}
	if err := s.checkResumed(ctx); err != nil {
		return err
	}
	if err := s.rollback.reconfirm(ctx); err != nil {
		return err
	}
	row := s.ChainRow()
	if s.progress.rowEndsInQueue() {
		// Absorbed already: by an attempt whose answer was lost, or by another who may.
		return s.storer.during(seg.ID, func() error { return s.finish(ctx, seg) })
	}
	if row.LastUUID == seg.UUID {
		// A stalled taker published its mirrored rows. The rest must be quarantined.
		return s.fenced(fmt.Sprintf("segment %d was published through seq %d by another writer", seg.ID, row.NextSeq-1))
	}
	if row.LastUUID != seg.Prev || row.NextSeq != seg.Base {
		return s.halted("publish", fmt.Errorf("segment %d follows %s at seq %d, the chain is at %s and seq %d",
			seg.ID, seg.Prev, seg.Base, row.LastUUID, row.NextSeq))
	}
	standing, err := s.standing(ctx, seg, row.AbsorbedEnd)
	if err != nil {
		return err
	}
	return s.storer.during(seg.ID, func() error { return s.absorbAndFinish(ctx, seg, standing) })
}

// resolveDoubt is lookAgain before an attempt to publish. The storer may start meanwhile, unless uploads must wait for the catalog.
func (s *shardLog) resolveDoubt(ctx context.Context, id segment.ID) error {
	if s.unchecked || s.rollback.unconfirmed.Load() {
		return s.lookAgain(ctx)
	}
	return s.storer.during(id, func() error { return s.lookAgain(ctx) })
}

func (s *shardLog) absorbAndFinish(ctx context.Context, seg wal.SealedSegment, standing absorb.Standing) error {
	began := time.Now()
	tctx, done := s.traced(ctx, Traced{Step: TraceAbsorb, Segment: seg.ID, Position: standing.Footer.Slot.ID})
	err := s.absorbChecked(tctx, standing)
	done(err)
	if err != nil {
		return err
	}
	s.storer.noteAbsorbed(int(s.ChainRow().AbsorbedEnd-standing.Footer.Slot.ID), time.Since(began))
	if !s.progress.isStored(seg.ID) { // otherwise the storer has counted them
		s.sealer.CountRefs(standing, s.ChainRow().TransitBytes)
	}
	return s.finish(ctx, seg)
}

// lookAgain reads the chain row after whatever may mean that somebody else was
// there: at start, after a conflict, an unknown outcome, or a 404.
func (s *shardLog) lookAgain(ctx context.Context) error {
	seen := s.ChainRow()
	row, err := s.catalog.Chain(ctx, s.chain)
	if err != nil {
		return fmt.Errorf("read the chain row: %w", err)
	}
	if row.Term < s.term {
		return witness.Stale("this writer owns chain %s in term %d, but the catalog's last term is %d", s.chain, s.term, row.Term)
	}
	if row.Owner != s.owner || row.Term != s.term {
		return s.fenced(fmt.Sprintf("writer %s owns the chain in term %d", row.Owner, row.Term))
	}
	// Acknowledgements and local deletes follow from the row, and no commit of ours has returned this progress.
	if row.AbsorbedEnd > seen.AbsorbedEnd || row.WatermarkSeq > seen.WatermarkSeq {
		if err := witness.ConfirmChain(ctx, s.catalog, &row); err != nil {
			return err
		}
	}
	s.chainMoved(row)
	return s.replay(ctx, seen, row)
}

// standing makes sure that the segment's slot stands at the position.
func (s *shardLog) standing(ctx context.Context, seg wal.SealedSegment, at segment.ID) (absorb.Standing, error) {
	if s.progress.isStored(seg.ID) && s.progress.placedAt(seg.ID, at) == nil {
		return absorb.Standing{}, s.storedSlotCorrupt(seg) // another process has voided it
	}
	var standing absorb.Standing
	slot, err := s.placeOnce(ctx, seg, at, s.syncing)
	if err == nil {
		standing, err = s.withFooter(ctx, seg, slot)
	}
	var taken *occupiedError
	switch {
	case errors.As(err, &taken):
		return standing, s.judge(ctx, seg, at, taken)
	case errors.Is(err, errVanished):
		return standing, s.fenced(err.Error())
	}
	return standing, err
}

// answers asks a bucket that did not answer the last slot for less, before the next is built:
// in an outage of hours, reading, checking and compressing a segment at each try would be
// most of what a writer does. What it says of the slot is of no account: build sends it, and
// that tells whose stands. Only silence counts, for a HEAD may be refused where a PUT is not.
func (s *shardLog) answers(ctx context.Context, at segment.ID) error {
	if !s.silent.Load() {
		return nil
	}
	_, err := s.bucket.Set.First().Head(ctx, segment.SlotKey(s.chain, at))
	if errors.Is(err, objstore.ErrUnavailable) {
		return fmt.Errorf("%w: %w", errProbe, err)
	}
	return nil //nolint:nilerr // see above
}

// build bundles the sealed file and places it. Nothing is sent below absorbed_end:
// at is the row's, or follows the last stored slot.
func (s *shardLog) build(ctx context.Context, seg wal.SealedSegment, at segment.ID, turn uploadTurn) (_ absorb.Standing, err error) {
	defer turn.partsSent()
	f, size, err := s.openSealed(seg, turn.syncing)
	if errors.Is(err, wal.ErrNotFound) {
		return absorb.Standing{}, s.halted("publish", err)
	}
	if err != nil {
		return absorb.Standing{}, fmt.Errorf("open a sealed segment: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	p, err := s.pack(f, size, at, seg.SealedAt)
	if err != nil {
		return absorb.Standing{}, s.unreadable(ctx, seg, err)
	}
	if p.meta.UUID != seg.UUID || p.meta.Length != seg.Bytes {
		return absorb.Standing{}, s.halted("publish", fmt.Errorf("segment file %s is not the one that was sealed", seg.Path))
	}
	if err := s.at(StepBuilt); err != nil {
		return absorb.Standing{}, err
	}
	p.turn, p.hurried = turn, s.sealer.Hurries(seg.ID)
	return s.place(ctx, p)
}

func (s *shardLog) openSealed(seg wal.SealedSegment, syncing *syncingSegment) (segmentFile, int64, error) {
	if syncing != nil {
		f, err := syncing.open(s.fs())
		return f, seg.Bytes, err
	}
	f, err := s.wal.OpenSegment(seg.ID)
	if err != nil {
		return nil, 0, err
	}
	return f, f.Size(), nil
}

// unreadable tells damage of a sealed file, which halts, from a read that failed.
func (s *shardLog) unreadable(ctx context.Context, seg wal.SealedSegment, err error) error {
	err = segment.InFile(err, seg.Path, seg.ID)
	if !segment.IsStructural(err) {
		return err
	}
	s.corrupt.Add(1)
	return s.halted("read a sealed segment", errors.Join(err, s.catalog.Audit(ctx, "corruption", seg.Path, err.Error())))
}

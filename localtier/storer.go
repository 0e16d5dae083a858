package localtier

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	// absorbPatience is how long a step of the publisher may wait for the catalog before slots are stored.
	absorbPatience = 500 * time.Millisecond
	// maxUsualAbsorb limits how far a catalog that is slow, but responds, extends that.
	maxUsualAbsorb = 5 * time.Second
	// absorbsPerStore lets a responding catalog catch up, however slow it is.
	absorbsPerStore = 2
)

// storer keeps a shard acknowledging appends while its publisher waits for the catalog.
//
// A slot is stored once it is in the bucket, and the chain's head shows that its position was not used before.
// Its key is created only once, and no later owner can pass a position without absorbing its slot. So a stored
// slot is part of the chain, whoever owns that by now. For each sealed segment, in order, the storer:
//
//  1. Uploads it, unless the publisher has.
//  2. Checks the head. At another writer's slot or a used position, it leaves the shard to the publisher.
//  3. Marks it as stored, which acknowledges its appends and shows them to this writer's reads.
//  4. Yields if the witness has changed, because another writer may be trying to place its fence.
//
// The publisher absorbs the stored slots in order, many per transaction, and the storer rests once it has caught up. Flushes, deletes,
// consumers, transactions and imports always wait for the absorb. After a crash, the next owner absorbs the slots.
type storer struct {
	*shardenv.Env
	shard    storingShard
	cfg      *Config
	progress *progress
	sealer   *sealing.Sealer
	// mirrorOverdue reports that appends have already waited for the catalog in vain.
	mirrorOverdue func() bool

	allowed atomic.Bool   // see storeLevel
	wake    chan struct{} // capacity 1

	// The progress lock guards these.
	stuckAt     segment.ID // the publisher is waiting for the catalog until this segment is absorbed
	absorbs     int        // of slots, not yet offset by stored ones
	lastAbsorb  time.Duration
	usualAbsorb time.Duration // the shorter of the last two, because one may have waited out an outage
}

// storingShard is what a storer needs from its shard.
type storingShard interface {
	placeOnce(ctx context.Context, seg wal.SealedSegment, at segment.ID, syncing *syncingSegment) (*placed, error)
	leaseRefusal() error
	WaitShared(ctx context.Context, id segment.ID) error
	NoteFailure(doing string, err error)
}

// during runs a step in which the publisher needs the catalog for a segment. It starts the storer if the step
// is slow, or finds the catalog unavailable.
func (s *storer) during(id segment.ID, step func() error) error {
	if !s.allowed.Load() {
		return step()
	}
	slow := time.AfterFunc(s.patience(), func() { s.noteStuck(id) })
	err := step()
	slow.Stop()
	if catalogFailed(err) {
		s.noteStuck(id)
	}
	return err
}

func catalogFailed(err error) bool {
	return errors.Is(err, catalog.ErrUnavailable) || errors.Is(err, catalog.ErrAmbiguous)
}

func (s *storer) patience() time.Duration {
	limit := s.Delays().ForCatalog(absorbPatience)
	if s.mirrorOverdue() {
		return limit / 10
	}
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	return limit + 2*s.usualAbsorb
}

func (s *storer) noteStuck(id segment.ID) {
	s.progress.mu.Lock()
	s.stuckAt = max(s.stuckAt, id)
	s.progress.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// noteAbsorbed records how long the catalog took to absorb some slots.
func (s *storer) noteAbsorbed(slots int, took time.Duration) {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	s.absorbs = min(s.absorbs+slots, max(slots, absorbsPerStore))
	// Appends must not wait for as long as a large transaction takes. Near the end of a catch-up they have to,
	// or a slow catalog would never finish it.
	if left := int(s.progress.stored-s.progress.absorbed) - slots; slots > 1 && left > 2*slots {
		return
	}
	s.usualAbsorb, s.lastAbsorb = min(took, s.lastAbsorb, maxUsualAbsorb), took
}

// rest stops the storer until the publisher is stuck again. It is only for a shard without stored slots.
func (s *storer) rest() {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	s.stuckAt = 0
}

// stuck reports whether the publisher is waiting for the catalog.
func (s *storer) stuck() bool {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	return s.progress.stopped == nil && s.stuckAt > s.progress.absorbed
}

func (s *storer) run(ctx context.Context) {
	for {
		select {
		case <-s.wake:
			wakeup.Yield(ctx)
			s.storeUntilCaughtUp(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (s *storer) storeUntilCaughtUp(ctx context.Context) {
	successor, stored := successorWatch{Env: s.Env}, 0
	for tries := 0; ; {
		seg, at, ok := s.awaitSegment(ctx)
		if !ok {
			s.logCatchUp(ctx, stored)
			return
		}
		err := s.store(ctx, seg, at, &successor)
		switch {
		case err == nil:
			tries, stored = 0, stored+1
			successor.yieldIfSeen(ctx)
		case errors.Is(err, errAgain):
		case needsCatalog(err):
			s.shard.NoteFailure("acknowledge rows without the catalog; appends wait for it", err)
			if s.shard.WaitShared(ctx, seg.ID) != nil { // the shard has stopped
				return
			}
		default:
			s.cfg.pauseInOutage(ctx, tries, err)
			tries++
		}
	}
}

// logCatchUp omits the single slots that a slow absorb causes.
func (s *storer) logCatchUp(ctx context.Context, slots int) {
	if slots > 1 && ctx.Err() == nil && !s.progress.isStopped() {
		s.Logger.Info("the catalog has all slots that were acknowledged without it", "chain", s.Chain.String(), "slots", slots)
	}
}

// needsCatalog reports whether a retry cannot help, because only the catalog can tell what became of the chain.
func needsCatalog(err error) bool {
	_, occupied := errors.AsType[*occupiedError](err)
	return occupied || errors.Is(err, errVanished) || errors.Is(err, errCut) || isFatal(err)
}

// awaitSegment returns the next segment to store and its position, or false once the storer is not needed.
func (s *storer) awaitSegment(ctx context.Context) (wal.SealedSegment, segment.ID, bool) {
	heldBack := false
	for p := s.progress; ctx.Err() == nil; wakeup.Yield(ctx) {
		p.mu.Lock()
		stuck := s.stuckAt > p.absorbed
		due := stuck || s.absorbs >= absorbsPerStore
		waitedEnough := heldBack && due // the publisher would make it wait for a third absorb
		needed := p.stopped == nil && (stuck || p.stored > p.absorbed || waitedEnough)
		seg, at, found := p.nextToStore()
		changed := p.changed
		p.mu.Unlock()
		if !needed {
			break
		}
		if found && due && s.shard.leaseRefusal() == nil {
			return seg, at, true
		}
		heldBack = found && !due
		select {
		case <-changed:
		case <-s.wake:
		case <-ctx.Done():
		}
	}
	return wal.SealedSegment{}, 0, false
}

// store takes a segment through the first three steps. It can be repeated after any error.
func (s *storer) store(ctx context.Context, seg wal.SealedSegment, at segment.ID, successor *successorWatch) error {
	slot, err := s.shard.placeOnce(ctx, seg, at, nil)
	if err != nil {
		return err
	}
	// A crash from here on leaves a slot that the next owner absorbs, whether or not it was acknowledged.
	if err := absorb.Copies(ctx, s.Catalog, s.Bucket, slot.key); err != nil {
		return err
	}
	if err := checkPosition(ctx, s.Env, at, successor); err != nil {
		return err
	}
	s.sealer.Uploaded()
	if standing, transitBytes, marked := s.markStored(seg, slot); marked {
		s.sealer.CountRefs(standing, transitBytes)
	}
	return nil
}

// markStored returns the slot, and the size of the shard's uncompacted slots with it.
func (s *storer) markStored(seg wal.SealedSegment, slot *placed) (_ absorb.Standing, transitBytes int64, marked bool) {
	p := s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.placed[seg.ID] != slot { // it was absorbed or voided meanwhile
		return absorb.Standing{}, 0, false
	}
	s.absorbs = max(s.absorbs-absorbsPerStore, 0)
	standing := slot.standing
	p.addStored(seg, slot)
	p.broadcast()
	return standing, p.row.TransitBytes + p.storedBytes, true
}

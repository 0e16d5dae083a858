package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// maxKeptChunks bounds the memory for the footers of a shard's stored slots. The others are read again.
const maxKeptChunks = 32 << 10

// placed is a sealed segment whose slot is in the bucket, and is not absorbed yet.
type placed struct {
	at  segment.ID // its position
	key string
	// standing loses its footer, under the progress lock, if the stored slots have too many chunks.
	standing absorb.Standing
}

func (p *placed) chunks() int {
	if p.standing.Footer == nil {
		return 0
	}
	return len(p.standing.Footer.Chunks)
}

// placeOnce uploads a segment to a position, unless the publisher or the storer already has. They take turns.
// syncing is nil if the segment is durable. The errors are those of place, and errAgain if the segment is absorbed.
func (s *shardLog) placeOnce(ctx context.Context, seg wal.SealedSegment, at segment.ID, syncing *syncingSegment) (*placed, error) {
	if slot := s.progress.placedAt(seg.ID, at); slot != nil {
		return slot, nil
	}
	s.uploads.lock(ctx)
	defer s.uploads.unlock()
	if slot := s.progress.placedAt(seg.ID, at); slot != nil {
		return slot, nil
	}
	if s.lastAbsorbed() >= seg.ID {
		return nil, errAgain
	}
	began := time.Now()
	if err := s.answers(ctx, at); err != nil {
		return nil, err
	}
	tctx, done := s.traced(ctx, Traced{Step: TracePlace, Segment: seg.ID, Position: at})
	standing, err := s.uploads.upload(tctx, seg, at, syncing)
	done(err)
	s.silent.Store(errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, objstore.ErrAmbiguous))
	if err != nil {
		return nil, err
	}
	s.limits.latency.noteUpload(began)
	slot := &placed{at: at, key: standing.Key, standing: standing}
	s.progress.addPlaced(seg.ID, slot)
	return slot, s.at(StepPlaced)
}

// withFooter returns a placed slot as the catalog needs it.
func (s *shardLog) withFooter(ctx context.Context, seg wal.SealedSegment, slot *placed) (absorb.Standing, error) {
	s.progress.mu.Lock()
	standing := slot.standing
	s.progress.mu.Unlock()
	if standing.Footer != nil {
		return standing, nil
	}
	standing, err := absorb.Read(ctx, s.bucket, s.chain, slot.at)
	if errors.Is(err, absorb.ErrStructural) {
		return standing, s.storedSlotCorrupt(seg)
	}
	if err != nil {
		return standing, err
	}
	if standing.Footer.Slot.UUID != seg.UUID {
		return standing, &occupiedError{key: slot.key, info: standing.Info}
	}
	return standing, nil
}

// storedSlotCorrupt halts the shard, because its later slots build on that one.
func (s *shardLog) storedSlotCorrupt(seg wal.SealedSegment) error {
	halt := s.halted("publish", fmt.Errorf("segment %d was acknowledged from a slot that is now corrupt in the bucket", seg.ID))
	halt.Next = "its rows are still on this disk: keep the directory, stop all processes and run strandline rebuild (see docs/recovery.md)"
	return halt
}

func (p *progress) placedAt(id, at segment.ID) *placed {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slot := p.placed[id]; slot != nil && slot.at == at {
		return slot
	}
	return nil
}

func (p *progress) addPlaced(id segment.ID, slot *placed) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if id <= p.absorbed {
		return
	}
	if p.placed == nil {
		p.placed = map[segment.ID]*placed{}
	}
	p.placed[id] = slot
}

// storedAfter returns the stored slots that follow the first sealed segment, as far as their footers are in memory.
func (p *progress) storedAfter(first segment.UUID) (slots []absorb.Standing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sealed) == 0 || p.sealed[0].UUID != first {
		return nil
	}
	for id := p.sealed[0].ID + 1; id <= p.stored && len(slots) < absorb.MaxFollowing; id++ {
		slot := p.placed[id]
		if slot == nil || slot.standing.Footer == nil {
			break
		}
		slots = append(slots, slot.standing)
	}
	return slots
}

// isStored reports whether a segment is stored or absorbed.
func (p *progress) isStored(id segment.ID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stored >= id
}

// addStored needs p.mu.
func (p *progress) addStored(seg wal.SealedSegment, slot *placed) {
	if p.keptChunks+slot.chunks() > maxKeptChunks {
		slot.standing.Footer = nil
	}
	p.stored, p.storedNext = seg.ID, seg.Next
	p.lastStored = time.Now()
	p.storedBytes += slot.standing.Info.Size
	p.keptChunks += slot.chunks()
}

// dropPlaced forgets the slot of a segment that is being marked as absorbed. p.mu is held.
func (p *progress) dropPlaced(id segment.ID) {
	if slot := p.placed[id]; slot != nil && id <= p.stored {
		p.storedBytes -= slot.standing.Info.Size
		p.keptChunks -= slot.chunks()
	}
	delete(p.placed, id)
}

// unstored returns the sealed segments that no acknowledgement can rely on yet. p.mu is held.
func (p *progress) unstored() []wal.SealedSegment {
	first, _ := slices.BinarySearchFunc(p.sealed, p.stored+1, func(seg wal.SealedSegment, id segment.ID) int { return cmp.Compare(seg.ID, id) })
	return p.sealed[first:]
}

// nextToStore returns the first of them and its position, unless only the catalog can tell that. p.mu is held.
func (p *progress) nextToStore() (seg wal.SealedSegment, at segment.ID, found bool) {
	queue := p.unstored()
	if len(queue) == 0 {
		return seg, 0, false
	}
	seg = queue[0]
	if previous := p.placed[p.stored]; previous != nil {
		return seg, previous.at + 1, true
	}
	if p.row.LastUUID == seg.Prev && p.row.NextSeq == seg.Base {
		return seg, p.row.AbsorbedEnd, true
	}
	// The catalog has absorbed it, and the publisher is waiting to check the witness.
	if slot := p.placed[seg.ID]; slot != nil && p.row.LastUUID == seg.UUID && p.row.NextSeq == seg.Next {
		return seg, slot.at, true
	}
	return seg, 0, false
}

// rowEndsInQueue reports whether the chain ends with one of the sealed segments. It then has those before
// it too, because each names its predecessor. A cloned disk can end the same segment at another seq.
func (p *progress) rowEndsInQueue() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.sealed, func(seg wal.SealedSegment) bool { return p.row.LastUUID == seg.UUID && p.row.NextSeq == seg.Next })
}

package mirroring

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// mirrorCommitBytes bounds the memory of one commit. Further shards join the next one.
const mirrorCommitBytes = 16 << 20

// due returns the shards that the budget does not delay. The others are queued again when their delay ends.
func (m *Sender) due(shards []*Mirror) []*Mirror {
	now := time.Now()
	return slices.DeleteFunc(shards, func(s *Mirror) bool {
		delay := s.load.notBefore.Sub(now)
		if delay <= 0 {
			return false
		}
		m.delayed.Do(func() {
			m.Logger.Warn("delaying the mirrored appends of a busy shard", "chain", s.Chain.String(), "reason", m.budget.reason())
		})
		time.AfterFunc(delay, func() { m.enqueue(s) })
		return true
	})
}

// shardPieces is one shard's part of a commit.
type shardPieces struct {
	shard  *Mirror
	pieces []mirrortable.Piece
}

// collect returns the unsent pieces that form the next commit, and the shard of each. The lightest shards choose first.
func (m *Sender) collect(shards []*Mirror, key *mirror.Key) ([]mirrortable.Piece, []*Mirror) {
	m.budget.advance(time.Now())
	slices.SortStableFunc(shards, func(a, b *Mirror) int { return cmp.Compare(a.load.rate, b.load.rate) })
	parts := make([]shardPieces, 0, len(shards))
	var raw, stored int64
	var heaviest *shardLoad
	for _, s := range shards {
		if raw >= mirrorCommitBytes {
			break
		}
		spans, size := s.unmirrored()
		if len(spans) == 0 && s.WAL().Err() != nil {
			s.Suspend(wal.NoFloor)
		}
		if len(spans) == 0 {
			continue
		}
		if size > mirror.MaxPieceBytes { // a bulk load, which the bucket takes faster; the other shards continue
			s.Suspend(spans[len(spans)-1].ID)
			continue
		}
		if m.budget.postpones(&s.load, size, stored, heaviest) {
			continue
		}
		err := m.admit(s, raw+size)
		var cut []mirrortable.Piece
		if err == nil {
			cut, err = m.cutPieces(s, spans, key)
		}
		if err != nil {
			m.warn("a shard cannot mirror its rows; appends wait for the bucket", "reason", fmt.Errorf("chain %s: %w", s.Chain, err))
			s.Suspend(spans[len(spans)-1].ID)
			continue
		}
		raw, stored, heaviest = raw+size, stored+storedBytes(cut), &s.load
		parts = append(parts, shardPieces{s, cut})
	}
	return inChainOrder(parts)
}

// inChainOrder leaves a second Mirror of the same chain to the next commit.
func inChainOrder(parts []shardPieces) (pieces []mirrortable.Piece, senders []*Mirror) {
	slices.SortStableFunc(parts, func(a, b shardPieces) int { return cmp.Compare(a.shard.Chain.Shard, b.shard.Chain.Shard) })
	parts = slices.CompactFunc(parts, func(a, b shardPieces) bool { return a.shard.Chain == b.shard.Chain })
	pieces, senders = make([]mirrortable.Piece, 0, len(parts)), make([]*Mirror, 0, len(parts))
	for _, part := range parts {
		pieces = append(pieces, part.pieces...)
		for range part.pieces {
			senders = append(senders, part.shard)
		}
	}
	return pieces, senders
}

func storedBytes(pieces []mirrortable.Piece) (bytes int64) {
	for i := range pieces {
		bytes += int64(len(pieces[i].Data))
	}
	return bytes
}

// admit protects the database from more than it can take. With the shard's rows, the commit would have so many bytes.
func (m *Sender) admit(s *Mirror, bytes int64) error {
	switch {
	case m.vacuumErr.get() != nil:
		return m.vacuumErr.get()
	case m.budget.overloaded(&s.load):
		return s.load.reason
	case m.held.Load()+bytes > m.MaxBytes:
		return fmt.Errorf("the writer's unpublished rows would exceed --mirror-max (%d bytes)", m.MaxBytes)
	}
	return nil
}

// commit stores pieces, and measures the database.
func (m *Sender) commit(ctx context.Context, pieces []mirrortable.Piece, delays latency.Delays) (map[segment.Chain]mirrortable.Outcome, error) {
	began := time.Now()
	outcomes, err := m.Table.Append(ctx, pieces)
	now := time.Now()
	took := now.Sub(began)
	// A commit that a gate refused, or that failed promptly, has not waited for the disks. A timeout shows at least how slow they are.
	allStored := !slices.ContainsFunc(pieces, func(p mirrortable.Piece) bool { return outcomes[p.Chain] != mirrortable.Stored })
	if allStored || took > mirrorPatience {
		m.budget.database.observe(now, storedBytes(pieces), took, delays.Trips(1))
	}
	return outcomes, err
}

// makeSpace uploads a segment early if the writer is near SenderOptions.MaxBytes, and the shard holds
// more than its share. At that limit every shard would fall back, whereas nobody waits for this upload.
func (m *Sender) makeSpace(s *Mirror, id segment.ID) {
	held := m.held.Load()
	if held < m.MaxBytes/4*3 {
		return
	}
	s.mu.Lock()
	var own int64
	if n := len(s.held); n > 0 {
		own = s.held[n-1].bytes
	}
	s.mu.Unlock()
	if own*int64(len(m.budget.active)) >= held {
		s.sealer.Want(id)
	}
}

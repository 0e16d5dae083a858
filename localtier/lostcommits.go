package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/strandline/strandline/absorb"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/lostcommits"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// A writer repairs what the database has lost of its own shards. It reports the loss first, because
// a dead writer's rows or a transaction's requests may be missing too.

// ackedCommits is what the catalog has acknowledged to a shard. It omits what the shard has merely
// read or attempted, which even a lossless failover can undo.
type ackedCommits struct {
	published atomic.Uint64 // the seq after the last registered slot
	mirrored  atomic.Pointer[mirrorReceipt]
	file      atomic.Pointer[wal.File] // receiptFile, while it is open
}

func (a *ackedCommits) publishedNext() segment.Seq { return segment.Seq(a.published.Load()) }

// unpublishedReceipt returns nil if every mirrored row is published.
func (a *ackedCommits) unpublishedReceipt() *mirrorReceipt {
	if r := a.mirrored.Load(); r != nil && r.next > a.publishedNext() {
		return r
	}
	return nil
}

// reportLostSlots reports a loss if the chain ends before a seq whose slot was acknowledged before this call.
func (s *shardLog) reportLostSlots(ctx context.Context, next segment.Seq) error {
	row, err := s.catalog.Chain(ctx, s.chain)
	if err != nil || row.NextSeq >= next || row.Rebuilt() {
		return err
	}
	return s.reportLoss(ctx, "uploaded", row.NextSeq, next)
}

// reportLostPieces reports a loss if the catalog lacks rows that were mirrored before the current session.
func (s *shardLog) reportLostPieces(ctx context.Context, current catalog.Session) error {
	r := s.acked.unpublishedReceipt()
	if r == nil || r.session == current {
		return nil
	}
	ctx = catalog.Within(ctx, current)
	extents, err := s.mirroredExtents(ctx)
	if err != nil {
		return err
	}
	row, err := s.catalog.Chain(ctx, s.chain) // second, because an absorb moves rows from the mirror to the chain
	if err != nil {
		return err
	}
	end := row.NextSeq
	for i := range extents {
		end = max(end, extents[i].Next)
	}
	if end < r.next && !row.Rebuilt() {
		if err := s.reportLoss(ctx, "mirrored", end, r.next); err != nil {
			return err
		}
	}
	s.acked.mirrored.CompareAndSwap(r, &mirrorReceipt{min(end, r.next), current})
	return nil
}

func (s *shardLog) reportLostPiecesNow(ctx context.Context) error {
	session, err := s.catalog.Session(ctx)
	if err != nil {
		return err
	}
	return s.reportLostPieces(ctx, session)
}

// absorbChecked is absorbMine, except that the slot cannot hide the loss of the pieces that it replaces.
func (s *shardLog) absorbChecked(ctx context.Context, standing absorb.Standing) error {
	r := s.acked.unpublishedReceipt()
	if r == nil {
		return s.absorbMine(ctx, standing)
	}
	if err := s.absorbMine(catalog.Within(ctx, r.session), standing); !errors.Is(err, catalog.ErrSessionEnded) {
		return err
	}
	if err := s.reportLostPiecesNow(ctx); err != nil {
		return err
	}
	return s.absorbMine(ctx, standing)
}

// reportLostSinceLastRun compares the catalog with a directory that may continue its chain.
func (s *shardLog) reportLostSinceLastRun(ctx context.Context, row catalog.ChainRow) error {
	if next := checkpointedNext(s.wal); row.NextSeq < next {
		if err := s.reportLostSlots(ctx, next); err != nil {
			return err
		}
	}
	r := s.readReceipt(s.dir)
	if r == nil || r.next <= row.NextSeq {
		return nil
	}
	s.acked.mirrored.Store(r)
	return s.reportLostPiecesNow(ctx)
}

// checkpointedNext returns the first seq that the directory does not record as published.
func checkpointedNext(log segmentLog) segment.Seq {
	st := log.State()
	checkpoint, _ := log.LastCheckpoint()
	for _, seg := range log.Sealed() {
		if seg.ID > checkpoint.Segment {
			return seg.Base
		}
	}
	if st.Segment > checkpoint.Segment {
		return st.Start.Base
	}
	return st.Next
}

// reportLostInQuarantine reports a loss if a takeover has left out rows that were mirrored.
func (s *shardLog) reportLostInQuarantine(ctx context.Context, q Quarantine, row catalog.ChainRow, left []leftOver) error {
	if len(left) == 0 || row.Rebuilt() { // a rebuild has its own report
		return nil
	}
	r := s.readReceipt(q.Dir)
	if r == nil || r.next <= left[0].Base {
		return nil
	}
	session, err := s.catalog.Session(ctx)
	if err != nil || session == r.session { // within a session, only accept-loss removes mirrored rows
		return err
	}
	return s.reportLoss(ctx, "mirrored", left[0].Base, r.next)
}

func (s *shardLog) reportLoss(ctx context.Context, kind string, first, next segment.Seq) error {
	from, to := segment.Pos{Epoch: s.chain.Epoch, Seq: first}, segment.Pos{Epoch: s.chain.Epoch, Seq: next - 1}
	detail := fmt.Sprintf("writer %s found that the catalog lacked the %s rows %s to %s of shard %d", s.holder().Name(), kind, from, to, s.chain.Shard)
	s.log.Error("the database lost commits that it had acknowledged; check its replication, and see strandline status", "chain", s.chain.String(), "detail", detail)
	return lostcommits.Report(ctx, s.catalog, detail)
}

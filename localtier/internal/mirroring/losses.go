package mirroring

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/localtier/internal/ackrecord"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// A writer repairs what the database has lost of its own shards. It reports the loss first, because
// a dead writer's rows or a transaction's requests may be missing too.

// Receipts is what the catalog has acknowledged to a shard. It omits what the shard has merely
// read or attempted, which even a lossless failover can undo. It is safe for concurrent use.
type Receipts struct {
	*shardenv.Env
	shard Shard
	mark  *Mark
	acks  *ackrecord.Recorder

	published atomic.Uint64 // the seq after the last registered slot
	mirrored  atomic.Pointer[Receipt]
	file      atomic.Pointer[wal.File] // ReceiptFile, while it is open
}

// NewReceipts returns the state of a shard that has committed nothing.
func NewReceipts(env *shardenv.Env, shard Shard, mark *Mark, acks *ackrecord.Recorder) *Receipts {
	return &Receipts{Env: env, shard: shard, mark: mark, acks: acks}
}

// NotePublished records that the catalog has acknowledged the slot that ends before next.
func (rs *Receipts) NotePublished(next segment.Seq) { rs.published.Store(uint64(next)) }

// ForgetMirrored drops the receipt of a directory that has been quarantined.
func (rs *Receipts) ForgetMirrored() { rs.mirrored.Store(nil) }

// PublishedNext returns the seq after the last acknowledged slot.
func (rs *Receipts) PublishedNext() segment.Seq { return segment.Seq(rs.published.Load()) }

// Unpublished returns nil if every mirrored row is published.
func (rs *Receipts) Unpublished() *Receipt {
	if r := rs.mirrored.Load(); r != nil && r.Next > rs.PublishedNext() {
		return r
	}
	return nil
}

// ReportLostSlots reports a loss if the chain ends before a seq whose slot was acknowledged before this call.
func (rs *Receipts) ReportLostSlots(ctx context.Context, next segment.Seq) error {
	row, err := rs.Catalog.Chain(ctx, rs.Chain)
	if err != nil || row.NextSeq >= next || row.Rebuilt() {
		return err
	}
	return rs.reportLoss(ctx, "uploaded", row.NextSeq, next)
}

// ReportLostPieces reports a loss if the catalog lacks rows that were mirrored before the current session.
func (rs *Receipts) ReportLostPieces(ctx context.Context, current catalog.Session) error {
	r := rs.Unpublished()
	if r == nil || r.Session == current {
		return nil
	}
	ctx = catalog.Within(ctx, current)
	extents, err := Extents(ctx, rs.MirrorTable, rs.Chain)
	if err != nil {
		return err
	}
	row, err := rs.Catalog.Chain(ctx, rs.Chain) // second, because an absorb moves rows from the mirror to the chain
	if err != nil {
		return err
	}
	end := row.NextSeq
	for i := range extents {
		end = max(end, extents[i].Next)
	}
	if end < r.Next && !row.Rebuilt() {
		if err := rs.reportLoss(ctx, "mirrored", end, r.Next); err != nil {
			return err
		}
	}
	rs.mirrored.CompareAndSwap(r, &Receipt{min(end, r.Next), current})
	return nil
}

// ReportLostPiecesNow is ReportLostPieces for the database's current session.
func (rs *Receipts) ReportLostPiecesNow(ctx context.Context) error {
	session, err := rs.Catalog.Session(ctx)
	if err != nil {
		return err
	}
	return rs.ReportLostPieces(ctx, session)
}

// ReportLostSinceLastRun compares the catalog with a directory that may continue its chain.
// next is the first seq that the directory does not record as published.
func (rs *Receipts) ReportLostSinceLastRun(ctx context.Context, row catalog.ChainRow, next segment.Seq) error {
	if row.NextSeq < next {
		if err := rs.ReportLostSlots(ctx, next); err != nil {
			return err
		}
	}
	r := rs.read(rs.Dir)
	if r == nil || r.Next <= row.NextSeq {
		return nil
	}
	rs.mirrored.Store(r)
	return rs.ReportLostPiecesNow(ctx)
}

// ReportLostInQuarantine reports a loss if a takeover has left out rows that were mirrored.
// first is the first row of the quarantined directory that the chain lacks.
func (rs *Receipts) ReportLostInQuarantine(ctx context.Context, dir string, first segment.Seq) error {
	r := rs.read(dir)
	if r == nil || r.Next <= first {
		return nil
	}
	session, err := rs.Catalog.Session(ctx)
	if err != nil || session == r.Session { // within a session, only accept-loss removes mirrored rows
		return err
	}
	return rs.reportLoss(ctx, "mirrored", first, r.Next)
}

func (rs *Receipts) reportLoss(ctx context.Context, kind string, first, next segment.Seq) error {
	from, to := segment.Pos{Epoch: rs.Chain.Epoch, Seq: first}, segment.Pos{Epoch: rs.Chain.Epoch, Seq: next - 1}
	detail := fmt.Sprintf("writer %s found that the catalog lacked the %s rows %s to %s of shard %d", rs.Holder().Name(), kind, from, to, rs.Chain.Shard)
	rs.Logger.Error(lostcommits.LogMessage, "chain", rs.Chain.String(), "detail", detail)
	return lostcommits.Report(ctx, rs.Catalog, detail)
}

package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier/internal/mirroring"
)

func newMirrorSender(o Options, heartbeats *lostcommits.Heartbeats) *mirroring.Sender {
	cfg := o.Config
	cfg.MaxBackoff = cfg.outageBackoff
	sender := mirroring.NewSender(mirroring.SenderOptions{
		Catalog: o.Catalog, Table: o.mirror, Classes: o.Classes, Witness: o.witness, Heartbeats: heartbeats, Logger: o.Logger, Now: o.Now,
		Rate: cfg.MirrorRate, MaxBytes: cfg.MirrorMax, MaxDelay: min(cfg.SharedWindow, DefaultSharedWindow), BatchWindow: cfg.WAL.BatchWindow,
		Backoff:  func(tries int, failed error) time.Duration { return backoff(cfg, tries, failed) },
		NewKeyID: func() mirrortable.KeyID { return o.newID(o.Dir) },
	})
	if o.unchecked {
		sender.NotePoll(witness.ErrUnchecked)
	}
	return sender
}

// mirrorLoop runs the sender.
func (w *Writer) mirrorLoop(ctx context.Context) {
	w.limits.mirror.Run(ctx, func() (all []*mirroring.Mirror) {
		for _, s := range w.held() {
			all = append(all, s.mirror)
		}
		return all
	})
}

// forMirror needs p.mu.
func (p *progress) forMirror() mirroring.Progress {
	return mirroring.Progress{
		NextSeq: p.row.NextSeq, LastTerm: p.row.LastTerm, Absorbed: p.absorbed, Stored: p.stored, Sealed: p.sealed, Stopped: p.stopped != nil, Changed: p.changed,
	}
}

// DefaultAck returns what AckDefault currently means.
func (w *Writer) DefaultAck() Ack { return w.EffectiveAck(AckDefault) }

func (w *Writer) configuredAck() Ack {
	switch {
	case w.opts.Config.Ack != AckDefault:
		return w.opts.Config.Ack
	case w.opts.mirror.Known() == mirrortable.Enabled:
		return AckMirrored
	}
	return cmp.Or(w.opts.UnmirroredAck, AckLocal)
}

// mirrorRefusal returns an error if default appends are mirrored, and wait for an unreachable bucket
// on every shard. One such shard is not enough: any writer may have an idle one, and an outage would
// then take them all out of service.
func (w *Writer) mirrorRefusal() (err error) {
	if w.DefaultAck() != AckMirrored || w.opts.mirror.Known() != mirrortable.Enabled {
		return nil
	}
	for _, s := range w.held() {
		// Uploads and polls are both retried without appends, which an unready writer does not get.
		obstacle, outage := s.mirror.Obstacle(), s.mirror.BucketOutage()
		if obstacle == "" || outage == nil {
			return nil
		}
		err = fmt.Errorf("mirrored appends wait for the bucket, because %s: %w; restore access to the bucket (see strandline doctor)", obstacle, outage)
	}
	return err
}

// renewMirrorMarks moves all marks to the database's current session, or deletes them if mirroring has
// been disabled. It stops at the first failure, which the next poll retries.
func (w *Writer) renewMirrorMarks(ctx context.Context) {
	mode := w.opts.mirror.Known()
	if mode == mirrortable.Unused {
		return
	}
	var server lostcommits.Server
	if mode == mirrortable.Enabled {
		var err error
		if server, err = w.limits.mirror.CurrentServer(ctx); err != nil {
			return
		}
		for _, s := range w.held() {
			if err := s.receipts.ReportLostPieces(ctx, server.Session); err != nil {
				return
			}
		}
	}
	for _, s := range w.held() {
		if err := s.mirrorMark.Renew(ctx, server); err != nil {
			return
		}
	}
}

// pollServer keeps the server that ackrecord.Recorder compares up to date, unless renewMirrorMarks does.
func (w *Writer) pollServer(ctx context.Context) {
	if w.opts.witness.MinAck() != "" && w.opts.mirror.Known() != mirrortable.Enabled {
		_, _ = w.limits.mirror.CurrentServer(ctx) // the next poll retries
	}
}

// absorbChecked is absorbMine, except that the slot cannot hide the loss of the pieces that it replaces.
func (s *shardLog) absorbChecked(ctx context.Context, standing absorb.Standing) error {
	r := s.receipts.Unpublished()
	if r == nil {
		return s.absorbMine(ctx, standing)
	}
	if err := s.absorbMine(catalog.Within(ctx, r.Session), standing); !errors.Is(err, catalog.ErrSessionEnded) {
		return err
	}
	if err := s.receipts.ReportLostPiecesNow(ctx); err != nil {
		return err
	}
	return s.absorbMine(ctx, standing)
}

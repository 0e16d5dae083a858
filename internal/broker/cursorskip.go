package broker

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// mayHaveTransactions reports false if it cannot tell.
func (b *Broker) mayHaveTransactions(ctx context.Context, stream string) bool {
	partition, err := b.rows.IsPartition(ctx, stream)
	if err != nil {
		return false
	}
	if !partition {
		return false
	}
	if b.outcomes.Cached().Used() {
		return true
	}
	view, err := b.outcomes.Refresh(ctx)
	return err == nil && view.Used()
}

// mayHaveHoles reports whether a stream is a partition of an imported topic, and false if it cannot tell.
func (b *Broker) mayHaveHoles(ctx context.Context, stream string) bool {
	prefix := b.PrefixCache().Get()
	if !prefix.Has(stream) {
		return false
	}
	name, _, _ := prefix.Parse(stream)
	imported, err := topic.HasImport(ctx, b.State(), name)
	return err == nil && imported
}

// hasErasedFrom reports whether a stream has an erased row from a position on, and false if it cannot tell.
func (e *epoch) hasErasedFrom(ctx context.Context, stream string, from segment.Pos) bool {
	stamp, err := e.erasures.Current(ctx)
	if err != nil {
		return false
	}
	if neverErased := stamp == (erasure.Stamp{}); neverErased {
		return false
	}
	for ; from.Epoch <= e.number; from = (segment.Pos{Epoch: from.Epoch + 1}) {
		shards, err := e.shardsIn(ctx, from.Epoch)
		if err != nil {
			return false
		}
		erased, err := e.erasures.Of(ctx, segment.Chain{Epoch: from.Epoch, Shard: segment.ShardOf(stream, shards)}, stream)
		if err != nil {
			return false
		}
		if _, _, found := erased.Next(from.Seq); found {
			return true
		}
	}
	return false
}

// skipTrailing moves a cursor as an empty pull would. It leaves errors for the next pull to report.
func (s *Session) skipTrailing(ctx context.Context, id streamops.CursorID) {
	at, err := s.streams.PeekCursor(ctx, id)
	if err != nil {
		return
	}
	q := s.unreadRows(ctx, id, Range{From: at.From, Token: at.Token, Limit: 1})
	read, hasRow := s.localView().NewRead(q), false
	err = read.Run(ctx, func(*Row) bool {
		hasRow = true
		return false
	})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return
	}
	if hasRow {
		return
	}
	aborted := read.LastAborted()
	// Passing a takeover that the consumer has not seen would hide it from streamops.BareAck.
	epoch, term := at.Pulled()
	ownerIsNewer := q.TermIn(epoch) > term
	abortedInNewerTerm := aborted.Epoch == epoch && aborted.Term > term
	if ownerIsNewer || abortedInNewerTerm {
		return
	}
	s.skipAborted(ctx, id, at, aborted)
}

// skipAborted moves a cursor past the aborted rows up to last, or past cleaned ones if that is zero.
func (s *Session) skipAborted(ctx context.Context, id streamops.CursorID, opened streamops.Opened, last segment.Token) {
	// The consumer has no row to acknowledge them with. The response is correct without this.
	var err error
	if last.Seq != 0 {
		err = s.streams.Skip(ctx, id, opened, last)
	} else {
		err = s.streams.SkipCleaned(ctx, id, opened)
	}
	if err != nil {
		s.opts.Logger.WarnContext(ctx, "could not move a cursor past aborted rows", "stream", id.Stream, "cursor", id.Name, "err", err)
	}
}

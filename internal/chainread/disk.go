package chainread

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// readLog delivers the rows up to the end of this process's log, which must be in the term of an origin.
func (r *Read) readLog(ctx context.Context, at Origin) error {
	if err := r.prepare(ctx); err != nil {
		return err
	}
	err := r.readAllTurns(ctx, at)
	if err == nil {
		return r.source.finish(ctx, nil)
	}
	keepsToTerm := r.q.Origin.Term != 0 || r.q.Local
	switch {
	case r.interrupted:
		return err
	case !keepsToTerm && (Moved(err) || LogStopped(err)):
		return ownerFailure{err}
	case Moved(err) && r.q.Prefix == nil:
		return r.readAfterHandover(ctx, err)
	}
	return err
}

// readAllTurns goes back to the bucket each time that the next row has left the disk.
func (r *Read) readAllTurns(ctx context.Context, at Origin) error {
	log := r.view.LogOf(at.Chain)
	if log.Term != at.Term {
		return &localtier.NotOwnerError{Stream: r.q.Stream, Shard: at.Chain.Shard}
	}
	if r.q.Local && r.q.ownEnd == 0 {
		r.q.ownEnd = r.view.ownEnd(ctx, at)
	}
	for ; r.turns < MaxTurns; r.turns++ {
		r.enterHistory(log.Term)
		err := r.source.readDisk(ctx, log)
		gone, hasLeft := errors.AsType[*localtier.NotLocalError](err)
		if !hasLeft || r.interrupted {
			return err
		}
		// Rows leave the disk only after they are absorbed, so the bucket has all before First.
		if err := r.source.readBefore(ctx, log, gone.First); err != nil {
			return err
		}
		if r.q.Cursor != nil { // it may fall behind any number of times
			return errNextRound
		}
	}
	return ErrTooManyTurns
}

// ownEnd returns the seq after the rows of this process's log, or 0 unless that is serving in an origin's term.
func (r *Reader) ownEnd(ctx context.Context, o Origin) segment.Seq {
	log := r.LogOf(o.Chain)
	if o.Term == 0 || log.Term != o.Term {
		return 0
	}
	_, end, err := log.Span(ctx)
	if err != nil {
		return 0
	}
	return end
}

// readAfterHandover completes a read whose shard has moved away, if that has published the rows which the log had
// at the start. Later ones would get tokens of the wrong term.
func (r *Read) readAfterHandover(ctx context.Context, moved error) error {
	end := r.q.ownEnd
	if to := r.q.To; to.Epoch == r.chain.Epoch && to.Seq < end {
		end = to.Seq + 1
	}
	complete := r.view.publishedUpTo(ctx, r.chain, r.q.Origin.Term, end)
	last := segment.Pos{Epoch: r.chain.Epoch, Seq: end - 1}
	endsLater := r.q.To == segment.Pos{} || last.Less(r.q.To)
	if end > 1 && r.q.Origin.Term != 0 && endsLater {
		r.q.To = last
	}
	if err := r.source.readBucket(ctx); err != nil {
		return err
	}
	if !complete {
		return moved
	}
	return r.source.finish(ctx, moved)
}

// publishedUpTo reports whether the bucket has a term's rows before end, which is 0 if the
// shard had already moved. After a takeover, other rows can have their positions.
func (r *Reader) publishedUpTo(ctx context.Context, chain segment.Chain, term segment.Term, end segment.Seq) bool {
	switch end {
	case 0: // only a read that claims no term can do without the end
		return term == 0
	case 1:
		return true
	}
	row, err := r.Catalog.Chain(ctx, chain)
	if err != nil {
		return false
	}
	if term == 0 || row.Term == term {
		return row.NextSeq >= end
	}
	terms, err := r.Catalog.Terms(ctx, chain)
	return err == nil && slices.ContainsFunc(terms, func(t catalog.TermRow) bool { return t.Term <= term && t.LastSeq+1 >= end })
}

package chainread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A cursor reads from another writer in pages. The owner waits for selected rows, and responds with those
// that its disk has then. Start.Resume is the position after them, or nil if the start has left the disk.

// readOwnerPage delivers one response of ServeCursor.
func (r *Read) readOwnerPage(ctx context.Context, up Upstream) error {
	start := up.Start()
	if start.Chain != r.chain {
		return ownerFailure{localtier.ErrNotOwner}
	}
	if start.Resume == nil {
		return cmp.Or(wakeup.Sleep(ctx, movePoll), errNextRound)
	}
	if err := r.continueIn(ctx, start.Term); err != nil {
		return err
	}
	if err := r.readOwnerRows(ctx, up); err != nil {
		return err
	}
	r.passTo(start.Term, start.Resume.From.Seq)
	return nil
}

// ServeCursor is the owner's side of a page from q.From on. With q.FromEnd it has no rows. The end of waiting stops only the wait.
func (v *View) ServeCursor(ctx, waiting context.Context, q Query, wait time.Duration) (Start, iter.Seq2[Row, error]) {
	log := v.LogOf(q.Chain)
	if !log.Exists() {
		return Start{}, Failed(&localtier.NotOwnerError{Shard: q.Chain.Shard})
	}
	q.Cursor = &Cursor{At: streamops.PublishedPosition(q.From.Seq)}
	r := v.NewRead(q)
	var end segment.Seq
	var liveAt time.Time
	var err error
	if q.FromEnd {
		_, end, err = log.Span(ctx)
		r.next.Seq = end
	} else {
		end, liveAt, err = chainSource{r}.awaitSelected(waiting, log, min(wait, maxOwnerWait))
	}
	start := Start{Origin: Origin{Chain: log.Chain, Term: log.Term}}
	if hasLeftDisk(err) {
		return start, func(func(Row, error) bool) {}
	}
	if err != nil {
		return Start{}, Failed(err)
	}
	start.Resume = &Range{From: log.pos(max(end, 1))}
	return start, func(yield func(Row, error) bool) {
		r.out = func(row *Row) bool { return yield(*row, nil) }
		switch err := (chainSource{r}).deliverSelected(ctx, log, end, liveAt); {
		case errors.Is(err, errOpen), errors.Is(err, ErrReread): // the caller asks again
			q.OnOpen(r.open)
		case hasLeftDisk(err):
			yield(Row{}, ErrTooManyTurns)
		case err != nil && !errors.Is(err, errStop):
			yield(Row{}, err)
		}
	}
}

func hasLeftDisk(err error) bool {
	_, ok := errors.AsType[*localtier.NotLocalError](err)
	return ok
}

// ChainEnd returns a cursor's position after every row of a chain that is acknowledged now. The prefix is for the owner's check of rights.
func (v *View) ChainEnd(ctx context.Context, c segment.Chain, prefix string) (streamops.ShardPosition, error) {
	published, row, err := v.publishedEnd(witness.Reading(ctx, c), c)
	if err != nil {
		return published, err
	}
	if row.Closed {
		return published, nil
	}
	if term, next := v.endAtOwner(ctx, c, prefix); term != 0 && term >= row.Term {
		return published.In(term, max(next, published.Next)), nil
	}
	origin := v.ChainOrigin(ctx, c)
	if origin.Unconfirmed != nil {
		return published, origin.Unconfirmed
	}
	if origin.Term != 0 || !v.NeedsNoOwner(origin) {
		return published, fmt.Errorf("%w: the end of shard %d is unknown, because its writer cannot be asked; retry, or see strandline status", ErrUnpublished, c.Shard)
	}
	mirrored, err := v.MirroredEnd(ctx, c)
	if err != nil {
		return published, err
	}
	// The chain is read again, because an upload removes rows from the mirror.
	if published, _, err = v.publishedEnd(ctx, c); err != nil {
		return published, err
	}
	return published.In(mirrored.Term, max(mirrored.Seq+1, published.Next)), nil
}

func (v *View) publishedEnd(ctx context.Context, c segment.Chain) (streamops.ShardPosition, catalog.ChainRow, error) {
	_, row, err := v.Streams.Resolve(ctx, c, streamops.PublishedPosition(1))
	return streamops.PublishedPosition(max(row.NextSeq, 1)), row, err
}

// endAtOwner returns term 0 if the owner cannot be asked.
func (v *View) endAtOwner(ctx context.Context, c segment.Chain, prefix string) (_ segment.Term, next segment.Seq) {
	if log := v.LogOf(c); log.Exists() {
		if _, next, err := log.Span(ctx); err == nil {
			return log.Term, next
		}
	}
	owner := v.recentOwner(ctx, c)
	if owner == "" {
		return 0, 0
	}
	end := Range{From: segment.Pos{Epoch: c.Epoch, Seq: 1}, FromEnd: true}
	up, err := v.Owners.Read(ctx, owner, RemoteRead{Chain: c, Prefix: &prefix, Range: end, Wait: new(time.Duration)})
	if err != nil {
		return 0, 0
	}
	defer up.Close()
	if start := up.Start(); start.Chain == c && start.Resume != nil {
		return start.Term, start.Resume.From.Seq
	}
	return 0, 0
}

package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// A follow ends when its stream is deleted, even if it has missed no row. Every delete
// runs at the shard's owner, if there is one, which tells its followers before the stream can be appended
// to again. A writer that relays them passes that on. All others see the delete in their polls of the tip.

// recentEvents is more than a deployment usually records between two polls.
const recentEvents = 500

// deleteWatches has the watches of one process.
type deleteWatches struct {
	mu sync.Mutex // also guards the mutable fields of each watch
	of map[string][]*deleteWatch
}

// deleteWatch ends one request when its stream is deleted. A nil watch does nothing.
type deleteWatch struct {
	all    *deleteWatches
	stream string
	cancel context.CancelCauseFunc

	// A delete is news if it reaches known. Until started, one that the catalog shows is older than the request.
	known   segment.Pos
	started bool
	err     error
}

// watch returns a context that ends with a *coldload.ReadError once the stream is deleted. seen is a row
// that the client has received, or zero. A delete since that row counts too.
func (ws *deleteWatches) watch(ctx context.Context, stream string, seen segment.Pos) (_ context.Context, _ *deleteWatch, release func()) {
	if stream == "" {
		return ctx, nil, func() {}
	}
	w := &deleteWatch{all: ws, stream: stream, known: seen, started: seen != segment.Pos{}}
	ctx, w.cancel = context.WithCancelCause(ctx)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.of == nil {
		ws.of = map[string][]*deleteWatch{}
	}
	ws.of[stream] = append(ws.of[stream], w)
	return ctx, w, func() {
		w.cancel(nil)
		ws.mu.Lock()
		defer ws.mu.Unlock()
		ws.of[stream] = slices.DeleteFunc(ws.of[stream], func(other *deleteWatch) bool { return other == w })
		if len(ws.of[stream]) == 0 {
			delete(ws.of, stream)
		}
	}
}

// deletedBefore returns where the rows of a deleted stream ended, or zero if it is not deleted.
func deletedBefore(st *catalog.Stream) segment.Pos {
	if !st.Deleted {
		return segment.Pos{}
	}
	return st.LiveFrom
}

// observe takes a result of deletedBefore, and returns the error that ends the request, if any.
func (w *deleteWatch) observe(before segment.Pos) error {
	if w == nil {
		return nil
	}
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	if !w.started {
		w.known, w.started = before, true
	}
	w.tell(before)
	return w.err
}

// tell and end need the lock.
func (w *deleteWatch) tell(before segment.Pos) {
	if w.known.Less(before) {
		w.end(&coldload.ReadError{Stream: w.stream, First: before, Kind: coldload.ErrDeleted})
	}
}

func (w *deleteWatch) end(err error) {
	if w.err == nil {
		w.err = err
		w.cancel(err)
	}
}

func (ws *deleteWatches) each(stream string, f func(*deleteWatch)) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.of[stream] {
		f(w)
	}
}

// announce reports that a stream has just been deleted up to a position.
func (ws *deleteWatches) announce(stream string, before segment.Pos) {
	ws.each(stream, func(w *deleteWatch) { w.tell(before) })
}

func (ws *deleteWatches) watched(selects func(stream string) bool) (streams []string) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for stream := range ws.of {
		if selects(stream) {
			streams = append(streams, stream)
		}
	}
	slices.Sort(streams)
	return streams
}

// announceDeletes follows each attempt to delete some streams, before their appends resume. It asks the
// catalog, because an attempt that failed may have committed. Without followers it makes no query.
func (b *Broker) announceDeletes(ctx context.Context, selects func(stream string) bool) {
	ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), b.Delays().ForCatalog(tipTime))
	defer cancel()
	for names := range slices.Chunk(b.deletes.watched(selects), catalog.MaxPage) {
		streams, err := b.catalog.FindStreams(ctx, names)
		for i := range streams {
			b.deletes.announce(streams[i].Name, deletedBefore(&streams[i]))
		}
		if err == nil {
			continue
		}
		// They find out when they resume.
		unknown := fmt.Errorf("%w: the stream may have been deleted; resume after the last token", catalog.ErrUnavailable)
		for _, name := range names {
			b.deletes.each(name, func(w *deleteWatch) { w.end(unknown) })
		}
	}
}

// announceRelayed passes on the delete that has ended a follow at the owner.
func (b *Broker) announceRelayed(stream string, err error) {
	if refusal, ok := errors.AsType[*OwnerError](err); ok && refusal.Code == "deleted" {
		b.deletes.announce(stream, refusal.From)
	}
}

// check queries the catalog, and returns the error that ends the request, if any.
func (w *deleteWatch) check(ctx context.Context, cat catalog.Catalog) error {
	if w == nil {
		return nil
	}
	st, err := cat.Stream(ctx, w.stream)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	return w.observe(deletedBefore(&st))
}

// pollDeleted is check for a follower without an owner, in a round that needs no tip otherwise. It shares the polls.
func (f *follower) pollDeleted(ctx context.Context, get tipGetter, after int64) error {
	if f.deletes == nil {
		return nil
	}
	t, err := get(ctx, f.src.key(), after, f.src.tip)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	return f.observeTip(ctx, t)
}

// observeTip returns the error that ends the follow, if a tip shows that the stream was deleted.
func (f *follower) observeTip(ctx context.Context, t tip) error {
	if f.deletes == nil {
		return nil
	}
	// If a new stream was uploaded between two polls, the delete looks like a trim of all the old rows.
	old := f.lastTip
	trimmedSince := !f.lastTipAt.IsZero() && old.liveFrom.Less(t.liveFrom)
	replaced := trimmedSince && t.hasRows() && !t.liveFrom.Less(segment.Later(old.next, f.sent.Next()))
	if replaced {
		deleted, err := f.deletedWithin(ctx, f.src.stream(), time.Since(f.lastTipAt)+f.tips.every)
		if err != nil {
			return err
		}
		if deleted {
			t.deletedBefore = t.liveFrom
		}
	}
	f.lastTip, f.lastTipAt = t, time.Now()
	return f.deletes.observe(t.deletedBefore)
}

// deletedWithin reports whether a recent event records a delete that can cover a stream.
func (b *Broker) deletedWithin(ctx context.Context, stream string, ago time.Duration) (bool, error) {
	now, err := b.catalog.Now(ctx)
	if err != nil {
		return false, err
	}
	last, err := streambatch.LastEvent(ctx, b.catalog)
	if err != nil {
		return false, err
	}
	rules, _, err := catalog.ReadPrefixRules(ctx, b.catalog)
	if err != nil {
		return false, err
	}
	rule := rules.RuleFor(stream)
	events, err := b.catalog.AuditRows(ctx, max(0, last-recentEvents), recentEvents)
	return slices.ContainsFunc(events, func(e catalog.AuditRow) bool {
		byName := e.Kind == eventDelete && e.Subject == stream
		byPrefix := e.Kind == eventDeletePrefix && strings.HasPrefix(stream, e.Subject)
		byRule := e.Kind == streamops.IdleEvent && rule.Idle && e.Subject == rule.Prefix
		return (byName || byPrefix || byRule) && now.Sub(e.Time) <= ago
	}), err
}

// checkSameStream keeps the mirrored rows of a new stream from following those of a deleted one. A delete
// first publishes the stream's rows, so none can have come after a row that is still unpublished.
func (f *follower) checkSameStream(ctx context.Context, tail *mirrorTail) error {
	sentIsPublished := f.sent != segment.Pos{} && f.sent.Less(tail.pos(tail.absorbed))
	if !sentIsPublished || !tail.mayHave(f.src.stream(), f.pos.Seq) {
		return nil
	}
	return f.pollDeleted(ctx, f.tips.getAlone, tail.rowsPoll)
}

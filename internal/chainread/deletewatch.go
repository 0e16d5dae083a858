package chainread

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/segment"
)

// A follow ends when its stream is deleted, even if it has missed no row. Every delete
// runs at the shard's owner, if there is one, which notifies its followers before the stream can be appended
// to again. A writer that relays them passes that on. All others see the delete in their polls of the tip.

// deleteWatches has the watches of one process.
type deleteWatches struct {
	mu sync.Mutex // also guards the mutable fields of each watch
	of map[string][]*deleteWatch
}

// deleteWatch ends one request when its stream is deleted.
type deleteWatch struct {
	stream string
	cancel context.CancelCauseFunc

	// Only a delete that reaches beyond known ends the request. known is valid once started is set.
	known, announced segment.Pos
	started          bool
}

// WatchDeletes returns a context that ends with a *coldload.ReadError once a stream is deleted. seen is a row
// that the client has received, or zero. A delete since that row counts too. The context also ends if the first query fails.
func (r *Reader) WatchDeletes(ctx context.Context, stream string, seen segment.Pos) (_ context.Context, release func()) {
	w := &deleteWatch{stream: stream}
	ctx, w.cancel = context.WithCancelCause(ctx)
	release = r.deletes.add(w)
	st, err := r.Catalog.Stream(ctx, stream)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		w.cancel(err)
	}
	r.deletes.mu.Lock()
	defer r.deletes.mu.Unlock()
	w.known, w.started = seen, true
	// A poll that began earlier can still announce the delete of an older stream of this name.
	hasNewerRows := !st.Deleted && streamTip(&st).hasRows()
	deletedEarlier := st.Deleted && seen == (segment.Pos{})
	if deletedEarlier || hasNewerRows {
		w.known = segment.Later(seen, st.LiveFrom)
	}
	w.noteDelete(deletedBefore(&st))
	return ctx, release
}

func (ws *deleteWatches) add(w *deleteWatch) (release func()) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.of == nil {
		ws.of = map[string][]*deleteWatch{}
	}
	ws.of[w.stream] = append(ws.of[w.stream], w)
	return func() {
		w.cancel(nil)
		ws.mu.Lock()
		defer ws.mu.Unlock()
		ws.of[w.stream] = slices.DeleteFunc(ws.of[w.stream], func(other *deleteWatch) bool { return other == w })
		if len(ws.of[w.stream]) == 0 {
			delete(ws.of, w.stream)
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

// noteDelete needs the lock.
func (w *deleteWatch) noteDelete(before segment.Pos) {
	w.announced = segment.Later(w.announced, before)
	if w.started && w.known.Less(w.announced) {
		w.cancel(&coldload.ReadError{Stream: w.stream, First: w.announced, Kind: coldload.ErrDeleted})
	}
}

func (ws *deleteWatches) each(stream string, f func(*deleteWatch)) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.of[stream] {
		f(w)
	}
}

// announce takes a result of deletedBefore.
func (ws *deleteWatches) announce(stream string, before segment.Pos) {
	if before != (segment.Pos{}) {
		ws.each(stream, func(w *deleteWatch) { w.noteDelete(before) })
	}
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

// AnnounceDeletes is called after each attempt to delete some streams, before their appends resume. It queries the
// catalog, because an attempt that failed may have committed. Without followers it makes no query.
func (r *Reader) AnnounceDeletes(ctx context.Context, selects func(stream string) bool) {
	ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), r.Delays().ForCatalog(tipTime))
	defer cancel()
	for names := range slices.Chunk(r.deletes.watched(selects), catalog.MaxPage) {
		streams, err := r.Catalog.FindStreams(ctx, names)
		for i := range streams {
			r.deletes.announce(streams[i].Name, deletedBefore(&streams[i]))
		}
		if err == nil {
			continue
		}
		// They find out when they resume.
		unknown := fmt.Errorf("%w: the stream may have been deleted; resume after the last token", catalog.ErrUnavailable)
		for _, name := range names {
			r.deletes.each(name, func(w *deleteWatch) { w.cancel(unknown) })
		}
	}
}

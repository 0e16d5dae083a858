package coldload

import (
	"context"
	"sync"
)

// manyCursors is the number of interleaved chunks from which merging takes about as long as yielding.
// Their frames no longer fit the processor's cache, and some may be in the spool.
const manyCursors = 256

// windowAhead is the next window, which is merged on a second goroutine while the current one is
// yielded. Until done, that goroutine owns the merge's active cursors and unmergedBytes.
type windowAhead struct {
	window  window
	started bool
	err     error // read it after done
	done    sync.WaitGroup
}

// fill puts the next rows in w.
func (m *merge) fill(ctx context.Context, w *window) error {
	ahead := &m.ahead
	ahead.done.Wait()
	decodedTo, err := m.await(ctx)
	if err != nil {
		return err
	}
	if m.st.byChunk {
		return m.takeChunks(ctx, w, decodedTo)
	}
	if ahead.started {
		*w, ahead.window, err = ahead.window, *w, ahead.err
	} else {
		err = m.takeWindow(ctx, w, decodedTo)
	}
	if err != nil {
		return err
	}
	// A page ends early, and leaves its cursors to the next one.
	ahead.started = w.end < decodedTo && len(m.active) >= manyCursors && !m.bounds.paged()
	if ahead.started {
		ahead.done.Go(func() { ahead.err = m.takeWindow(ctx, &ahead.window, decodedTo) })
	}
	return nil
}

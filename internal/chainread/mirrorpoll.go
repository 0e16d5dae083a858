package chainread

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// MirrorPoll is how often a process reads the new mirrored rows of the chains that it follows.
const MirrorPoll = 100 * time.Millisecond

// mirrorTails polls the mirror for all followers and waiting pulls that have no owner to read from.
// It runs only while there is one.
type mirrorTails struct {
	reader *Reader

	mu      sync.Mutex
	byChain map[segment.Chain]*polledChain
	stop    context.CancelFunc // ends the polling; nil while there is none
	running *sync.WaitGroup
}

type polledChain struct {
	tail    mirrorTail
	watches map[*mirrorWatch]struct{}
}

// mirrorWatch is the interest of one goroutine in a stream's or a chain's mirrored rows.
type mirrorWatch struct {
	all    *mirrorTails
	stream string // empty for a whole chain
	wake   chan struct{}
	chain  segment.Chain // zero while it is closed
}

func (m *mirrorTails) watch(stream string) *mirrorWatch {
	return &mirrorWatch{all: m, stream: stream, wake: make(chan struct{}, 1)}
}

func (w *mirrorWatch) notify() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// await returns once the watched chain has changed, or a time has passed.
func (w *mirrorWatch) await(ctx context.Context, limit time.Duration) error {
	select {
	case <-w.wake:
	case <-time.After(limit):
	case <-ctx.Done():
	}
	wakeup.Yield(ctx)
	return context.Cause(ctx)
}

// tail returns what is known of a chain, and wakes w for later changes until it is closed. The
// result is zero before the first poll, and while mirroring is off.
func (w *mirrorWatch) tail(ctx context.Context, c segment.Chain) mirrorTail {
	m := w.all
	table := m.reader.Mirror.Table()
	enabled := table != nil && table.Known() == mirrortable.Enabled
	if !enabled || c != w.chain {
		w.stop()
	}
	if !enabled || c.Epoch == 0 {
		return mirrorTail{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byChain[c] == nil {
		m.byChain[c] = &polledChain{tail: emptyTail(c), watches: map[*mirrorWatch]struct{}{}}
	}
	w.chain, m.byChain[c].watches[w] = c, struct{}{}
	if m.stop == nil {
		ctx, m.stop = context.WithCancel(context.WithoutCancel(ctx)) // it outlives this caller
		m.running = new(sync.WaitGroup)
		m.running.Go(func() { m.run(ctx, table) })
	}
	return m.byChain[c].tail
}

// stop ends the interest until the next call of tail.
func (w *mirrorWatch) stop() {
	if w.chain.Epoch == 0 {
		return
	}
	m := w.all
	m.mu.Lock()
	if delete(m.byChain[w.chain].watches, w); len(m.byChain[w.chain].watches) == 0 {
		delete(m.byChain, w.chain)
	}
	if w.chain = (segment.Chain{}); len(m.byChain) == 0 {
		defer m.running.Wait()
		m.stop()
		m.stop = nil
	}
	m.mu.Unlock()
}

func (m *mirrorTails) run(ctx context.Context, table mirrortable.Store) {
	more := false
	pause := func(last wakeup.Outcome) time.Duration {
		if more {
			return 0
		}
		return MirrorPoll - last.Took
	}
	wakeup.Poll{Pause: pause, AtOnce: true}.Repeat(ctx, func() { more = m.poll(ctx, table) })
}

// poll reads all chains in one query, and reports whether there is more to read at once.
func (m *mirrorTails) poll(ctx context.Context, table mirrortable.Store) (more bool) {
	chains, q := m.query(ctx)
	if len(chains) == 0 {
		return false
	}
	call, cancel := context.WithTimeout(ctx, m.reader.Delays().ForCatalog(tipTime))
	defer cancel()
	began := time.Now()
	page, err := table.Read(call, q)
	got := tailUpdate{began: began, poll: m.reader.tips.polls.Add(1), maxBytes: m.reader.heap.MirrorTail(len(chains))}
	pieces := page.Pieces
	for _, c := range chains {
		tail := c.tail // only this goroutine changes it
		if tail.err = err; err == nil {
			n := 0
			for n < len(pieces) && pieces[n].Chain == tail.chain {
				n++
			}
			got.absorbed, got.pieces, pieces = max(page.NextSeq[tail.chain], 1), pieces[:n], pieces[n:]
			if !m.advance(call, &tail, &got) {
				tail = emptyTail(tail.chain)
			}
		}
		if ctx.Err() != nil {
			return false
		}
		m.publish(c, tail)
	}
	return page.More
}

// query returns the followed chains in order, and where to continue in each.
func (m *mirrorTails) query(ctx context.Context) (chains []*polledChain, q mirrortable.Query) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if ctx.Err() != nil {
		return nil, q // the chains may belong to a newer poller
	}
	chains = slices.SortedFunc(maps.Values(m.byChain), func(a, b *polledChain) int { return a.tail.cursor.Compare(b.tail.cursor) })
	for _, c := range chains {
		q.After = append(q.After, c.tail.cursor)
	}
	return chains, q
}

// publish wakes those who have something to do.
func (m *mirrorTails) publish(c *polledChain, tail mirrorTail) {
	old, changed := c.tail, map[string]bool{}
	for _, b := range tail.from(old.next) {
		changed[b.Stream], changed[""] = true, true
	}
	all := tail.absorbed != old.absorbed || tail.first > old.next
	m.mu.Lock()
	defer m.mu.Unlock()
	c.tail = tail
	for w := range c.watches {
		if all || changed[w.stream] {
			w.notify()
		}
	}
}

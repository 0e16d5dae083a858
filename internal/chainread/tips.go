package chainread

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// tipTime limits one poll.
const tipTime = 10 * time.Second

// tip is how far the bucket has a stream, or a chain.
type tip struct {
	next segment.Pos // after the last published row, or zero
	// closed means that no row can follow.
	closed bool
	// deletedBefore is set while a stream is deleted.
	deletedBefore segment.Pos
	liveFrom      segment.Pos // of a stream
}

func (t tip) hasRows() bool { return t.liveFrom.Less(t.next) }

// tips polls the catalog for waiting reads, once per interval for each chain and once for all streams.
type tips struct {
	reader *Reader
	polls  atomic.Int64 // queries so far

	mu    sync.Mutex
	began time.Time
	of    map[Selection]*followed
}

// followed is a stream or chain that has followers.
type followed struct {
	users int
	poll  *poll // the latest, or nil
}

// poll is one query, for one chain or for many streams.
type poll struct {
	turn   int64
	number int64         // counts all polls
	done   chan struct{} // closed once tips and err are set
	tips   map[Selection]tip
	err    error
}

func streamTip(st *catalog.Stream) tip {
	if st.Last == (segment.Pos{}) {
		return tip{}
	}
	return tip{next: st.Last.Next(), deletedBefore: deletedBefore(st), liveFrom: st.LiveFrom}
}

// tipOf makes one query. A stream that the catalog lacks has the zero tip.
func (r *Reader) tipOf(ctx context.Context, of Selection) (tip, error) {
	if of.Stream != "" {
		st, err := r.Catalog.Stream(ctx, of.Stream)
		if errors.Is(err, catalog.ErrNotFound) {
			return tip{}, nil
		}
		return streamTip(&st), err
	}
	row, err := r.Catalog.Chain(witness.Reading(ctx, of.Chain), of.Chain)
	if err != nil {
		return tip{}, fmt.Errorf("read chain %s: %w", of.Chain, err)
	}
	return tip{next: segment.Pos{Epoch: of.Chain.Epoch, Seq: max(row.NextSeq, 1)}, closed: row.Closed}, nil
}

// Polls counts the queries of the catalog and the mirror that waiting reads have shared.
func (r *Reader) Polls() int64 { return r.tips.polls.Load() }

// hold registers a waiting read until release is called.
func (t *tips) hold(key Selection) (release func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of == nil {
		t.of, t.began = map[Selection]*followed{}, time.Now()
	}
	if t.of[key] == nil {
		t.of[key] = &followed{}
	}
	t.of[key].users++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.of[key].users--; t.of[key].users == 0 {
			delete(t.of, key)
		}
	}
}

// turn returns the number of the current polling interval, and the time until the next. Streams have no chain, so they are polled together.
func (t *tips) turn(key Selection) (turn int64, left time.Duration) {
	every := t.reader.Poll
	since := time.Since(t.began) + time.Duration(xxhash.Sum64String(key.Chain.String())%uint64(every)) //nolint:gosec // below every
	return int64(since / every), every - since%every
}

// serves reports whether a poll is of an interval, and began after another.
func (p *poll) serves(turn, after int64) bool { return p.turn == turn && p.number > after }

// get returns the tip as of this interval, and as of a poll with a higher number than after. The
// first caller that needs a query runs it.
func (t *tips) get(ctx context.Context, key Selection, after int64) (tip, error) {
	return t.share(ctx, key, after, func(p *poll) []string { return t.assign(key, p, after) })
}

// getAlone is get, but its query covers no other stream.
func (t *tips) getAlone(ctx context.Context, key Selection, after int64) (tip, error) {
	return t.share(ctx, key, after, func(p *poll) []string {
		t.of[key].poll = p
		return nil
	})
}

func (t *tips) share(ctx context.Context, key Selection, after int64, assign func(*poll) []string) (tip, error) {
	t.mu.Lock()
	turn, _ := t.turn(key)
	p := t.of[key].poll
	if p != nil && p.serves(turn, after) {
		t.mu.Unlock()
		select {
		case <-p.done:
			wakeup.Yield(ctx)
			return p.tips[key], p.err
		case <-ctx.Done():
			return tip{}, context.Cause(ctx)
		}
	}
	p = &poll{turn: turn, number: t.polls.Add(1), done: make(chan struct{}), tips: map[Selection]tip{}}
	streams := assign(p)
	t.mu.Unlock()
	defer close(p.done)
	// Other followers wait for the result, so the query outlives this caller.
	ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), t.reader.Delays().ForBoth(tipTime))
	defer cancel()
	if len(streams) > 1 {
		p.err = t.findStreams(ctx, streams, p.tips)
	} else {
		p.tips[key], p.err = t.reader.tipOf(ctx, key)
	}
	return p.tips[key], p.err
}

// assign makes p the poll of key. For a stream that was polled before, p also covers all other
// such streams, and assign returns their names. The caller holds mu.
func (t *tips) assign(key Selection, p *poll, after int64) (streams []string) {
	if l := t.of[key]; l.poll == nil || key.Stream == "" {
		l.poll = p
		return nil
	}
	for key, l := range t.of {
		if key.Stream != "" && l.poll != nil && !l.poll.serves(p.turn, after) {
			l.poll, streams = p, append(streams, key.Stream)
		}
	}
	return streams
}

func (t *tips) findStreams(ctx context.Context, names []string, into map[Selection]tip) error {
	for names := range slices.Chunk(names, catalog.MaxPage) {
		streams, err := t.reader.Catalog.FindStreams(ctx, names)
		if err != nil {
			return err
		}
		for i := range streams {
			into[Selection{Stream: streams[i].Name}] = streamTip(&streams[i])
		}
	}
	return nil
}

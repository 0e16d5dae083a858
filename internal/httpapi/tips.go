package httpapi

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// defaultFollowPoll is how often the catalog is asked for a stream that is followed.
const defaultFollowPoll = time.Second

// tipTime bounds one look.
const tipTime = 10 * time.Second

// tip is how far the bucket has a stream, or a chain.
type tip struct {
	next segment.Pos // behind the last row that is absorbed; zero: there is none
	// closed says that nothing comes behind it any more.
	closed bool
}

// tips polls the catalog for followers, once per interval for each chain and once for all streams.
type tips struct {
	catalog catalog.StreamGetter
	every   time.Duration
	asked   atomic.Int64 // verbs

	mu    sync.Mutex
	began time.Time
	of    map[string]*look
}

// look is the last one at a stream or chain.
type look struct {
	users int
	poll  *poll // nil before the first
}

// poll is one query, for one chain or for many streams.
type poll struct {
	turn int64
	done chan struct{} // closed once tips and err are set
	tips map[string]tip
	err  error
}

const streamKeyPrefix = "stream "

func streamTip(st *catalog.Stream) tip {
	if st.Last == (segment.Pos{}) {
		return tip{}
	}
	return tip{next: st.Last.Next()}
}

// hold keeps a place for a follower's looks until it is let go.
func (t *tips) hold(key string) (letGo func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of == nil {
		t.of, t.began = map[string]*look{}, time.Now()
	}
	if t.of[key] == nil {
		t.of[key] = &look{}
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

// turn is the number of the present turn to look, and how long it is to the next.
func (t *tips) turn(key string) (turn int64, left time.Duration) {
	if strings.HasPrefix(key, streamKeyPrefix) {
		key = streamKeyPrefix // streams are polled together
	}
	since := time.Since(t.began) + time.Duration(xxhash.Sum64String(key)%uint64(t.every)) //nolint:gosec // below every
	return int64(since / t.every), t.every - since%t.every
}

// look is the tip as of this turn: asked for by the first who wants it.
func (t *tips) look(ctx context.Context, key string, ask func(context.Context) (tip, error)) (tip, error) {
	t.mu.Lock()
	turn, _ := t.turn(key)
	p := t.of[key].poll
	if p != nil && p.turn == turn {
		t.mu.Unlock()
		select {
		case <-p.done:
			return p.tips[key], p.err
		case <-ctx.Done():
			return tip{}, context.Cause(ctx)
		}
	}
	p = &poll{turn: turn, done: make(chan struct{}), tips: map[string]tip{}}
	streams := t.assign(key, p)
	t.mu.Unlock()
	defer close(p.done)
	// For all who wait: it does not end with the one who asks.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tipTime)
	defer cancel()
	t.asked.Add(1)
	if len(streams) > 1 {
		p.err = t.findStreams(ctx, streams, p.tips)
	} else {
		p.tips[key], p.err = ask(ctx)
	}
	return p.tips[key], p.err
}

// assign makes p the poll of key. For a stream that was polled before, p also covers all other
// such streams, and assign returns their names. The caller holds mu.
func (t *tips) assign(key string, p *poll) (streams []string) {
	if l := t.of[key]; l.poll == nil || !strings.HasPrefix(key, streamKeyPrefix) {
		l.poll = p
		return nil
	}
	for key, l := range t.of {
		if name, ok := strings.CutPrefix(key, streamKeyPrefix); ok && l.poll != nil && l.poll.turn != p.turn {
			l.poll, streams = p, append(streams, name)
		}
	}
	return streams
}

func (t *tips) findStreams(ctx context.Context, names []string, into map[string]tip) error {
	for names := range slices.Chunk(names, catalog.MaxPage) {
		streams, err := catalog.FindStreams(ctx, t.catalog, names)
		if err != nil {
			return err
		}
		for i := range streams {
			into[streamKeyPrefix+streams[i].Name] = streamTip(&streams[i])
		}
	}
	return nil
}

package localtier

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/segment"
)

// streamPause holds the appends to some streams, or to all streams with some prefixes, in one shard.
type streamPause struct {
	names  []string // sorted; with prefix, none is a prefix of another
	prefix bool
	ended  chan struct{}
}

func (p *streamPause) covers(stream string) bool {
	i, found := slices.BinarySearch(p.names, stream)
	if found || !p.prefix {
		return found
	}
	return i > 0 && strings.HasPrefix(stream, p.names[i-1])
}

func (p *streamPause) overlaps(other *streamPause) bool {
	return slices.ContainsFunc(p.names, other.covers) || slices.ContainsFunc(other.names, p.covers)
}

// errPaused makes an append wait for request.paused and try again.
var errPaused = errors.New("the stream's appends are paused")

// PauseStreams publishes the acknowledged rows of a stream, and holds its further appends until
// resume is called. The catalog has the stream's true end meanwhile, so a delete in that time is
// ordered with every append. With prefix, it covers all streams whose name starts with name, in the
// shards that it returns. It uploads only shards with pending rows of those streams, within the
// budget for shared acknowledgements.
func (w *Writer) PauseStreams(ctx context.Context, name string, prefix bool) (shards []segment.Shard, resume func(), err error) {
	if prefix {
		return w.pausePrefixes(ctx, []string{name})
	}
	s, err := w.route(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	p := &streamPause{names: []string{name}, ended: make(chan struct{})}
	return p.apply(ctx, []*shardLog{s})
}

// PauseEach is PauseStreams for many streams by name. It fails unless the writer has all their shards.
func (w *Writer) PauseEach(ctx context.Context, streams []string) (shards []segment.Shard, resume func(), err error) {
	var logs []*shardLog
	for _, stream := range streams {
		s, err := w.route(ctx, stream)
		if err != nil {
			return nil, nil, err
		}
		if !slices.Contains(logs, s) {
			logs = append(logs, s)
		}
	}
	slices.SortFunc(logs, func(a, b *shardLog) int { return cmp.Compare(a.chain.Shard, b.chain.Shard) })
	p := &streamPause{names: slices.Sorted(slices.Values(streams)), ended: make(chan struct{})}
	return p.apply(ctx, logs)
}

func (w *Writer) pausePrefixes(ctx context.Context, prefixes []string) (shards []segment.Shard, resume func(), err error) {
	p := &streamPause{prefix: true, ended: make(chan struct{})}
	for _, name := range slices.Sorted(slices.Values(prefixes)) {
		if !p.covers(name) {
			p.names = append(p.names, name)
		}
	}
	return p.apply(ctx, w.held())
}

// apply begins the pause in some shards, and publishes the rows that it covers.
func (p *streamPause) apply(ctx context.Context, logs []*shardLog) (shards []segment.Shard, resume func(), err error) {
	for _, s := range logs {
		if err := s.ownSlot.await(ctx); err != nil {
			return nil, nil, err
		}
	}
	paused := 0
	release := func() {
		for _, s := range logs[:paused] {
			s.pauses.end(p)
		}
		close(p.ended)
	}
	for _, s := range logs { // in order, so that two pauses cannot wait for each other
		if err := s.pauses.begin(ctx, p); err != nil {
			release()
			return nil, nil, err
		}
		shards, paused = append(shards, s.chain.Shard), paused+1
	}
	var g errgroup.Group
	for _, s := range logs {
		g.Go(func() error { return s.publishPaused(ctx, p) })
	}
	if err := g.Wait(); err != nil {
		release()
		return nil, nil, err
	}
	return shards, release, nil
}

// streamPauses has the pauses of one shard. They stay under the shard's append lock, so that an
// append is either numbered before a pause begins or sees it.
type streamPauses struct {
	mu         *sync.Mutex // the append lock
	active     []*streamPause
	conditions *condition.Checker
}

// begin first waits for the end of every pause that overlaps p.
func (s *streamPauses) begin(ctx context.Context, p *streamPause) error {
	for {
		s.mu.Lock()
		i := slices.IndexFunc(s.active, p.overlaps)
		if i < 0 {
			s.active = append(s.active, p)
			s.mu.Unlock()
			return nil
		}
		ended := s.active[i].ended
		s.mu.Unlock()
		if err := awaitClosed(ctx, ended); err != nil {
			return err
		}
	}
}

func (s *streamPauses) end(p *streamPause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active = slices.DeleteFunc(s.active, func(other *streamPause) bool { return other == p })
	s.conditions.NotePauseEnded()
}

// check is called with the append lock held.
func (s *streamPauses) check(q *request) error {
	for _, p := range s.active {
		if p.covers(q.stream) {
			q.paused = p.ended
			return errPaused
		}
	}
	return nil
}

func (s *shardLog) publishPaused(ctx context.Context, p *streamPause) error {
	// An append whose caller has gone can still be on its way to the disk.
	if queued := s.index.pending.findFunc(p.covers); queued != nil {
		if err := awaitClosed(ctx, queued); err != nil {
			return err
		}
	}
	for {
		if _, _, err := s.localSpan(); err != nil {
			return err
		}
		id, err := s.lastUnpublished(ctx, p)
		switch {
		case errors.Is(err, condition.ErrMoved), errors.Is(err, errNotHere): // published meanwhile
		case err != nil || id == 0:
			return err
		default:
			return s.durability.waitShared(ctx, id)
		}
	}
}

// lastUnpublished returns the segment of the last unpublished row that p covers, or 0.
func (s *shardLog) lastUnpublished(ctx context.Context, p *streamPause) (segment.ID, error) {
	if !p.prefix && len(p.names) == 1 {
		_, id, err := s.LastLocal(ctx, p.names[0], s.ChainRow().NextSeq)
		return id, err
	}
	ends, err := s.streamEnds(ctx, 0)
	var last segment.Seq
	for stream, end := range ends {
		if p.covers(stream) {
			last = max(last, end)
		}
	}
	if err != nil || last == 0 {
		return 0, err
	}
	h := s.index.holds.begin()
	defer h.end()
	v, err := s.index.look(ctx, last, "", h)
	return v.id, err
}

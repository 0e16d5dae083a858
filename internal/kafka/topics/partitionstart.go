package topics

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/segment"
)

const (
	// startAge is how old the first offset in a fetch's result may be. Looking it up can cost a GET.
	startAge = 5 * time.Minute
	// maxStartRefreshes bounds the fetches for which that is done at once.
	maxStartRefreshes = 4
)

// start returns a partition's first offset. It reads a row only if the last one that it found was deleted.
func (s *Service) start(ctx context.Context, p *partition, v *partitionView) (int64, error) {
	if known := p.knownFirst(); known.pos != (segment.Pos{}) {
		if live, err := v.IsLive(ctx, known.pos); err != nil {
			return -1, err
		} else if live {
			return known.offset, nil
		}
	}
	var first bookmark
	err := s.lookUp(ctx, p, Earliest, func() (err error) {
		first, err = v.first(ctx)
		return err
	})
	if err != nil {
		return -1, err
	}
	p.noteFirst(first)
	s.changes.Add(1)
	p.remember(first.offset, first)
	return first.offset, nil
}

// refreshStarts looks up first offsets in the background, so that the bucket cannot hold up records
// from the disk. It waits briefly for those that are unknown. An idle partition is looked up once.
func (f *fetch) refreshStarts(ctx context.Context) {
	var due []*partition
	unknown := false
	for _, p := range f.parts {
		if p.Err != nil || p.End < 0 || p.from == 0 && p.readable() > 0 && p.Count == 0 && !p.AtEnd { // its read will find the start
			continue
		}
		if missing := p.open.knownFirst().offset < 0; (missing || p.Count > 0) && p.open.startChecked.olderThan(startAge) {
			due, unknown = append(due, p.open), unknown || missing
		}
	}
	if len(due) == 0 || !f.startRefreshes.TryAcquire(1) {
		return
	}
	for _, p := range due {
		p.startChecked.set()
	}
	done := make(chan struct{})
	go func(ctx context.Context, s *Service) {
		defer close(done)
		defer s.startRefreshes.Release(1)
		ctx, cancel := context.WithTimeout(ctx, startAge)
		defer cancel()
		defer context.AfterFunc(s.running, cancel)()
		_ = s.refreshAll(ctx, due) // fetches keep the last offset; ListOffset reports the error
	}(wakeup.Of(ctx).Start(dbsession.Detach(ctx), "starts"), f.Service)
	if unknown {
		awaitDone(ctx, done, readPatience)
	}
}

func (s *Service) refreshAll(ctx context.Context, due []*partition) (err error) {
	defer confinePanic(&err)
	wakeup.Yield(ctx)
	for i, offset := range s.starts(ctx, due) {
		if offset < 0 {
			wakeup.Yield(ctx)
			var v partitionView
			if v, err = due[i].view(ctx); err == nil {
				_, err = s.start(ctx, due[i], &v)
			}
		}
	}
	return err
}

func (p *partition) knownFirst() bookmark {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.first
}

func (p *partition) noteFirst(b bookmark) {
	p.startChecked.set()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.first.offset <= b.offset {
		p.first = b
	}
}

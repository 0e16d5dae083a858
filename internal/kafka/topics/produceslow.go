package topics

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// A partition's first batch after a takeover can need the bucket, to find the next offset. It would
// hold up every batch behind it on its connection, so it is refused while that takes long.

// endPatience is how long batches wait for one such search. Once a request has waited in vain, its
// further partitions get hastyPatience.
const endPatience = 5 * time.Second

// endSearch loads a partition's end in the background.
type endSearch struct {
	began time.Time
	done  chan struct{}
	err   error
}

// awaitEnd returns nil once a batch can be numbered without a request.
func (s *Session) awaitEnd(ctx context.Context, p *partition) error {
	if p.endLoaded() {
		return nil
	}
	if s.InOutage() {
		return p.endInOutage(topic.ErrOutage)
	}
	ctx, cancel := s.unlessOutage(ctx)
	defer cancel()
	search := s.searchEnd(p)
	patience := endPatience - time.Since(search.began)
	if s.endMissed {
		patience = min(patience, hastyPatience)
	}
	if awaitDone(ctx, search.done, patience); wakeup.Closed(search.done) {
		return p.endInOutage(search.err)
	}
	s.endMissed = true
	return p.endInOutage(fmt.Errorf("%w: the next offset of stream %q needs the bucket or the catalog, which is slow; retry", broker.ErrBusy, p.stream))
}

// endInOutage drops the error of a search if the log has the end. The search is a read, which also needs a confirmed claim.
func (p *partition) endInOutage(err error) error {
	if err == nil || p.log.Topics().Loaded(p.stream) {
		return nil
	}
	return err
}

func (s *Service) searchEnd(p *partition) *endSearch {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.search != nil && !wakeup.Closed(p.search.done) {
		return p.search
	}
	search := &endSearch{began: time.Now(), done: make(chan struct{})}
	go func() {
		defer close(search.done)
		defer confinePanic(&search.err)
		ctx, cancel := context.WithTimeout(s.running, s.broker.Delays().ForBoth(readTime))
		defer cancel()
		if _, err := p.view(ctx); ctx.Err() != nil || chainread.IsOutage(err) || Unreadable(err) {
			search.err = err // Enqueue handles the others, such as those of a reshard
		}
	}()
	p.search = search
	return search
}

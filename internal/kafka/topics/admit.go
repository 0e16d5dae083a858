package topics

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
)

// recheckPause limits the queries that refused clients can cause.
const recheckPause = 20 * time.Millisecond

// recheck is the latest query that was made to confirm a refusal.
type recheck struct {
	turn      *semaphore.Weighted // guards the other fields
	began     time.Time
	directory *Directory
	err       error
}

// admission returns why a topic refuses a kind of write.
type admission func(rec Definition, name string) error

// openAdmitted opens a partition for writing, if admit accepts its topic. Clients do not retry such a
// refusal, so it needs a definition that was read after the request arrived.
func (s *Session) openAdmitted(ctx context.Context, p *Produce, admit admission) (*partition, error) {
	open, err := s.openForWriting(ctx, p)
	if err != nil || admit(*open.record.Load(), open.topic) == nil {
		return open, err
	}
	d, err := withoutWaiting(ctx, s.Service, func(ctx context.Context) (*Directory, error) {
		return s.directoryAfter(ctx, cmp.Or(p.Arrived, time.Now()))
	})
	if err != nil {
		return nil, err
	}
	current := d.ByName[open.topic]
	if err := cmp.Or(current.checkLive(open.topic), admit(current, open.topic)); err != nil {
		return nil, err
	}
	s.reopenRefusing(ctx, open.topic, admit)
	if open, err = s.openForWriting(ctx, p); err != nil {
		return nil, err
	}
	return open, admit(*open.record.Load(), open.topic)
}

func (s *Session) openForWriting(ctx context.Context, p *Produce) (*partition, error) {
	if p.TopicID == (UUID{}) {
		return s.openPartition(ctx, toProduce, Partition{p.Topic, p.Partition})
	}
	return s.openByID(ctx, toProduce, p.TopicID, p.Partition)
}

// reopenRefusing replaces the outdated definitions of a topic's partitions.
func (s *Session) reopenRefusing(ctx context.Context, name string, admit admission) {
	var closed []Partition
	s.close(func(p Partition, open *partition) bool {
		if p.Topic != name {
			return false
		}
		if rec := open.record.Load(); rec != nil && admit(*rec, name) == nil {
			return false
		}
		closed = append(closed, p)
		return true
	})
	s.reopen(ctx, closed)
}

// reopen saves each of the partitions a query on its next use. It changes neither its argument nor the session.
func (s *Session) reopen(ctx context.Context, partitions []Partition) []*partition {
	return s.For(s.caller).openTogether(ctx, toProduce, slices.Clone(partitions))
}

// directoryAfter returns the result of a query that began after a time. Concurrent callers share it.
func (s *Service) directoryAfter(ctx context.Context, arrived time.Time) (*Directory, error) {
	r := &s.recheck
	if r.turn.Acquire(ctx, 1) != nil {
		return nil, context.Cause(ctx)
	}
	defer r.turn.Release(1)
	wakeup.Yield(ctx)
	if r.began.After(arrived) {
		return r.directory, r.err
	}
	if pause := recheckPause - time.Since(r.began); pause > 0 {
		if err := wakeup.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
	shared, cancel := context.WithTimeout(dbsession.Detach(ctx), s.broker.Delays().ForCatalog(catalogPatience))
	defer cancel()
	r.began = time.Now()
	r.directory, r.err = withoutWaiting(shared, s, s.Directory)
	return r.directory, r.err
}

package logcopy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// patientRetries outlast a failover, and silentRetries a short delay in tiered storage.
const patientRetries, silentRetries = 12, 3

// leader reads one partition from one broker, in one leader epoch unless it has retries.
type leader struct {
	*cluster
	route
	located   bool  // the route has a broker and an epoch
	gone      error // the kind of error if the topic no longer exists
	retries   int
	pause     time.Duration // after an empty response
	compacted bool
	// setWaiting gets the reason while a read makes no progress, and then nil.
	setWaiting func(error)
	// start and end are the greatest log start and last stable offset since loadBounds.
	start, end int64
}

// newLeader makes no request. The route needs only the partition, and the topic's ID if that is known.
func (c *Copier) newLeader(in *cluster, partition route, gone error) *leader {
	return &leader{cluster: in, route: partition, gone: gone, pause: 2 * c.tuning.retry, setWaiting: func(error) {}}
}

func (l *leader) locate(ctx context.Context) error {
	if l.located {
		return nil
	}
	found, err := l.routes.do(ctx, route{partitionKey: l.partitionKey}, struct{}{})
	switch {
	case errors.Is(err, errNoTopic):
		return fmt.Errorf("%w: %w", l.gone, err)
	case err != nil:
		return fmt.Errorf("find the leader in the %s: %w", l.name, err)
	case l.id != noID && found.id != noID && found.id != l.id:
		return fmt.Errorf("%w: the topic was recreated with another ID", l.gone)
	}
	l.route, l.located = found, true
	return nil
}

// retry repeats a request that only reads, each time with the current leader.
func (l *leader) retry(ctx context.Context, request func() error) error {
	for failures := 0; ; failures++ {
		err := l.locate(ctx)
		if err == nil {
			err = request()
		}
		retries := l.retries
		if errors.Is(err, ErrNoEvidence) { // read has already made several attempts
			retries = min(retries, silentRetries)
		}
		if err == nil || failures >= retries || isPermanent(err) || errors.Is(err, kerr.OffsetOutOfRange) {
			return err
		}
		l.located = false
		if err := wakeup.Wait(ctx, l.pause<<min(failures, maxDoublings)); err != nil {
			return err
		}
	}
}

func (l *leader) offset(ctx context.Context, timestamp int64) (int64, error) {
	offset, err := l.offsets.do(ctx, l.route, timestamp)
	if err != nil {
		return 0, fmt.Errorf("list the offsets of the %s: %w", l.name, err)
	}
	return offset, nil
}

func (l *leader) loadBounds(ctx context.Context) (err error) {
	if l.start, err = l.offset(ctx, earliest); err != nil {
		return err
	}
	l.end, err = l.offset(ctx, latest)
	return err
}

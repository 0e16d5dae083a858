package logcopy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// The backoff doubles this many times, and fewer while applications wait for Finish.
const maxDoublings, finishDoublings = 6, 3

// partition is what outlasts a session.
type partition struct {
	copier *Copier
	topic  *topicCopy
	key    partitionKey
	wake   signal
	goal   atomic.Pointer[goal]

	// Only the partition's goroutine uses these.
	targetID   [16]byte
	verifyFrom int64 // the start of the lowest seam after which this Copier has written
	caughtUp   moment
	suspicion  moment // the first of consecutive permanent errors

	holesChecked time.Time // the period in which no hole was left unchecked
	holeDiffers  bool      // the last check of holes found a difference

	mu     sync.Mutex
	shared status
}

// moment is a partition's end at some time.
type moment struct {
	offset int64
	time   time.Time
}

type status struct {
	Position
	records, bytes    int64
	target            route
	targetStart       int64
	failures          int // sessions that ended since the last success
	retrying, trimErr error
	waiting           error // why the source's last read made no progress

	uncheckedFrom  int64 // where unchecked holes may begin, or noOffset
	historyChecked bool  // all holes up to the source's end were checked at some time
	checkFetches   int64 // of the longest comparison, so that one that keeps restarting shows no progress
	coverage       Coverage
}

func (st *status) succeed() { st.failures, st.retrying = 0, nil }

func newPartition(c *Copier, t *topicCopy, index int32) *partition {
	return &partition{copier: c, topic: t, key: partitionKey{t.name, index}, wake: newSignal(), verifyFrom: noOffset}
}

func (p *partition) status() status {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.shared
}

func (p *partition) update(change func(*status)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.shared)
}

func (p *partition) run() {
	for ctx := p.topic.ctx; ctx.Err() == nil; {
		before := p.status()
		err := p.runSession(ctx)
		after := p.status()
		if p.isConfirmed(err, after) {
			p.stop(err)
			return
		}
		stuck := after.failures >= maxDoublings && after.Copied == before.Copied
		if errors.Is(err, errMoved) && !stuck {
			err = nil // another importer is copying
		}
		p.update(func(st *status) { st.failures, st.retrying = st.failures+1, err })
		doublings := min(after.failures, maxDoublings)
		if p.goal.Load() != nil {
			doublings = min(doublings, finishDoublings)
		}
		p.sleep(ctx, p.copier.tuning.retry<<doublings)
	}
}

// isConfirmed reports whether a permanent error has repeated without progress. A single one can
// come from damage in transit, or from reading two clusters at different times.
func (p *partition) isConfirmed(err error, st status) bool {
	if !isPermanent(err) {
		p.suspicion = moment{}
		return false
	}
	repeated := !p.suspicion.time.IsZero() && st.failures > 0 && st.Copied == p.suspicion.offset
	if !repeated {
		p.suspicion = moment{st.Copied, time.Now()}
		return false
	}
	return !mayBeStale(err) || time.Since(p.suspicion.time) >= p.copier.tuning.patience
}

func (p *partition) stop(err error) {
	p.topic.stop(fmt.Errorf("partition %d: %w; %s", p.key.index, err, nextStep(err)))
}

// sleep waits for the next multiple of a period, so that partitions wake together and share requests.
func (p *partition) sleep(ctx context.Context, period time.Duration) {
	now := time.Now()
	timer := time.NewTimer(now.Truncate(period).Add(period).Sub(now))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-p.wake:
	case <-ctx.Done():
	}
}

func (p *partition) span(from, to int64) importwire.Span {
	return importwire.Span{Source: p.topic.config().State.Source, From: from, To: to}
}

// barrier succeeds if the topic is still copying, and the partition ends at an offset and is in the bucket.
func (p *partition) barrier(ctx context.Context, target route, end int64) error {
	return p.copier.target.write(ctx, target, p.span(end, end))
}

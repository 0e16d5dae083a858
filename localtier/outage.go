package localtier

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/stall"
	"github.com/strandline/strandline/objstore"
)

const (
	// outageAfter is how long writes to the catalog must fail or hang to count as an outage.
	outageAfter = 3 * time.Second
	// storeOverdue is how long a segment may wait for the storer while appends still count as continuing.
	storeOverdue = 5 * time.Second
	// lateFailure is how long after an outage the calls that began during it may still fail.
	lateFailure = 15 * time.Second
)

// OutageLimit is what ends appends during a catalog outage.
type OutageLimit string

// The limits.
const (
	LimitLease       OutageLimit = "lease"
	LimitUnpublished OutageLimit = "unpublished-bytes" // Config.MaxUnpublished
	LimitFormatLevel OutageLimit = "format-level"      // see storeLevel
	LimitUploads     OutageLimit = "uploads"           // a shard cannot store its slots
)

// Outage is what a writer knows while a separate catalog is unavailable to it.
type Outage struct {
	Since time.Time
	// Err is the latest failure. It is nil while the first request still hangs.
	Err error
	// AppendsContinue means that every shard of this writer accepts appends.
	AppendsContinue bool
	// Until is when the first of them stops, which is an estimate for LimitUnpublished. It is zero if
	// appends do not continue, or if no end is in sight.
	Until time.Time
	// Limit is why appends stop at Until, or have stopped.
	Limit OutageLimit
	// StoredSlots is the sum of ShardStatus.StoredSlots.
	StoredSlots int
}

// catalogContact follows a writer's periodic writes to the catalog: heartbeats and lease renewals.
type catalogContact struct {
	mu          sync.Mutex
	since       time.Time // of the first write after the last response; zero if there is none
	err         error
	respondedAt time.Time
	returnedAt  time.Time // when a response last ended an outage
}

// write makes one of those calls.
func (c *catalogContact) write(call func() error) error {
	c.mu.Lock()
	if c.since.IsZero() {
		c.since = time.Now()
	}
	c.mu.Unlock()
	err := call()
	_, bucketFailed := errors.AsType[*objstore.Error](err)
	unavailable := catalogFailed(err) || errors.Is(err, context.DeadlineExceeded)

	c.mu.Lock()
	defer c.mu.Unlock()
	if unavailable && !bucketFailed && !errors.Is(err, context.Canceled) {
		c.err = err
		return err
	}
	if !c.since.IsZero() && time.Since(c.since) >= outageAfter {
		c.returnedAt = time.Now()
	}
	c.since, c.err, c.respondedAt = time.Time{}, nil, time.Now()
	return err
}

// waiting returns nil unless writes are in flight or failing.
func (c *catalogContact) waiting() *Outage {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since.IsZero() {
		return nil
	}
	return &Outage{Since: c.since, Err: c.err}
}

func (c *catalogContact) lastResponse() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.respondedAt
}

// returnedAfter reports whether an outage has ended since a time.
func (c *catalogContact) returnedAfter(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.returnedAt.After(t)
}

// explainsStall reports whether the catalog is unavailable, or has returned too recently for a stall of its own.
// A static writer may have made no periodic write since its oldest pending segment was sealed.
func (c *catalogContact) explainsStall(sealedAt time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	failing := !c.since.IsZero() && time.Since(c.since) >= outageAfter
	return failing || c.respondedAt.Before(sealedAt) || time.Since(c.returnedAt) < stall.After
}

// Outage returns nil unless the catalog has been unavailable for a few seconds. It makes no request.
func (w *Writer) Outage() *Outage {
	if !w.opts.Catalog.Server().Separate() {
		return nil
	}
	held := w.held()
	o := w.missingResponse(held)
	if o == nil {
		return nil
	}
	for _, s := range held {
		o.Since = later(o.Since, s.progress.absorbedAt())
	}
	if time.Since(o.Since) < w.opts.latency.delays().ForCatalog(outageAfter) {
		return nil
	}
	o.AppendsContinue = true
	if len(held) == 0 {
		o.limitForwarding(w)
	}
	for _, s := range held {
		o.addShard(s)
	}
	return o
}

// missingResponse returns nil unless the writer is waiting for the catalog. Without mirroring, a static
// writer sends no heartbeats, so its shards notice an outage first.
func (w *Writer) missingResponse(held []*shardLog) *Outage {
	o := w.limits.contact.waiting()
	if w.auto != nil {
		return o
	}
	for _, s := range held {
		st := s.status()
		if st.StoredSlots == 0 || !s.storer.stuck() {
			continue
		}
		if o == nil {
			o = &Outage{Since: st.UnabsorbedSince}
		}
		if st.UnabsorbedSince.Before(o.Since) {
			o.Since = st.UnabsorbedSince
		}
	}
	return o
}

// limitForwarding covers a writer without shards, which can forward appends while their owners' leases last.
func (o *Outage) limitForwarding(w *Writer) {
	if !w.limits.level.reached.Load() {
		o.stop(LimitFormatLevel)
		return
	}
	if w.auto == nil {
		return
	}
	if until := w.auto.usableUntil.Load(); until != nil {
		o.endBy(*until, LimitLease)
	}
}

func (o *Outage) addShard(s *shardLog) {
	st := s.status()
	o.StoredSlots += st.StoredSlots
	switch {
	case !st.OutlastsOutage:
		o.stop(LimitFormatLevel)
	case s.leaseRefusal() != nil:
		o.stop(LimitLease)
	case s.stalls.backlogged():
		o.stop(LimitUnpublished)
	case s.progress.unstoredFor() >= s.limits.latency.delays().ForBucket(storeOverdue):
		o.stop(LimitUploads)
	}
	if !s.cfg.AckAfterLease {
		o.endBy(st.LeaseEnd, LimitLease)
	}
	if full, ok := fullAt(&st, o.Since, s.cfg.MaxUnpublished); ok {
		o.endBy(full, LimitUnpublished)
	}
}

// fullAt estimates when a shard reaches its limit of unpublished bytes, at the average rate of the outage.
func fullAt(st *ShardStatus, outageSince time.Time, limitBytes int64) (_ time.Time, inSight bool) {
	if st.UnabsorbedSince.IsZero() || st.UnpublishedBytes <= 0 {
		return time.Time{}, false
	}
	const horizon = 24 * time.Hour
	elapsed := max(time.Since(outageSince), time.Since(st.UnabsorbedSince))
	left := float64(elapsed) * float64(limitBytes-st.UnpublishedBytes) / float64(st.UnpublishedBytes)
	if left > float64(horizon) {
		return time.Time{}, false
	}
	return time.Now().Add(time.Duration(left)), true
}

func (o *Outage) stop(limit OutageLimit) {
	if o.AppendsContinue {
		o.AppendsContinue, o.Until, o.Limit = false, time.Time{}, limit
	}
}

func (o *Outage) endBy(end time.Time, limit OutageLimit) {
	if !end.After(time.Now()) {
		o.stop(limit)
	}
	earliest := o.Until.IsZero() || end.Before(o.Until)
	if o.AppendsContinue && earliest {
		o.Until, o.Limit = end, limit
	}
}

func (p *progress) absorbedAt() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastAbsorbed
}

// oldestSeal returns when the first segment that is not absorbed was sealed, or the zero time.
func (p *progress) oldestSeal() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sealed) == 0 {
		return time.Time{}
	}
	return p.sealed[0].SealedAt
}

// unstoredFor returns how long sealed segments have waited without any being stored or absorbed.
func (p *progress) unstoredFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	queue := p.unstored()
	if len(queue) == 0 {
		return 0
	}
	return min(time.Since(queue[0].SealedAt), time.Since(p.lastStored), time.Since(p.lastAbsorbed))
}

// waitsOnlyForCatalog reports whether the shard's rows reach the bucket, and an outage explains why they are not absorbed.
func (s *shardLog) waitsOnlyForCatalog() bool {
	return s.storer.allowed.Load() && s.progress.unstoredFor() < stall.After/2 && s.limits.contact.explainsStall(s.progress.oldestSeal())
}

// isOver reports whether a failure belongs to an outage that has ended, although its operation is yet to be retried.
func (c *catalogContact) isOver(err error, at time.Time) bool {
	return errors.Is(err, catalog.ErrUnavailable) && c.returnedAfter(at.Add(-lateFailure))
}

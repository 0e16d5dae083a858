package mirroring

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// mirrorBudget applies SenderOptions.Rate to the bytes that the database receives. At the limit, commits
// are delayed while that is faster than the bucket. Above it, the writer uses only the bucket until its
// load has fallen, because alternating would cost both the uploads and the commits.
type mirrorBudget struct {
	// wanted counts the uncompressed bytes of mirrored appends.
	wanted    atomic.Int64
	limitedAt atomic.Int64 // the last delay or refusal, in Unix nanoseconds

	// The fields below belong to the sender.
	limiter  *rate.Limiter
	maxDelay time.Duration
	sendAt   time.Time // of the bytes reserved so far
	ratio    float64   // recent compressed bytes per byte
	refused  time.Time
	measured time.Time // when wanted was reset; zero unless the writer is above the limit
	errLimit error
}

const (
	// Two refusals within overloadWithin show an overload, and not just one large append.
	overloadWithin = 5 * time.Second
	// The overload ends once the load of one loadPeriod is below resumeShare of the limit.
	loadPeriod  = 2 * time.Second
	resumeShare = 0.8
)

func newMirrorBudget(perSecond int64, maxDelay time.Duration) *mirrorBudget {
	return &mirrorBudget{
		limiter:  rate.NewLimiter(rate.Limit(perSecond), int(min(perSecond, 1<<30))),
		maxDelay: maxDelay,
		errLimit: fmt.Errorf("the writer exceeds --mirror-rate (%d bytes per second); raise it if the database can take more", perSecond),
	}
}

// overloaded saves the compression of pieces that reserve would refuse.
func (b *mirrorBudget) overloaded(now time.Time) bool {
	return !b.measured.IsZero() && now.Sub(b.measured) < loadPeriod
}

// tight reports whether fewer bytes are worth a slower compression.
func (b *mirrorBudget) tight(now time.Time) bool {
	return !b.measured.IsZero() || b.limiter.TokensAt(now) < float64(b.limiter.Burst())/2
}

// compressed updates the ratio. A small sample changes it little.
func (b *mirrorBudget) compressed(raw, stored int64) {
	sample, weight := float64(stored)/float64(raw), min(float64(raw)/(8<<10), 0.5)
	b.ratio = cmp.Or(b.ratio, sample)*(1-weight) + sample*weight
}

// reserve allows bytes to be sent at b.sendAt.
func (b *mirrorBudget) reserve(now time.Time, bytes int64) error {
	if !b.measured.IsZero() {
		if float64(b.wanted.Swap(0))*b.ratio > resumeShare*float64(b.limiter.Limit())*now.Sub(b.measured).Seconds() {
			b.measured = now
			b.limitedAt.Store(now.UnixNano())
			return b.errLimit
		}
		b.measured = time.Time{}
	}
	r := b.limiter.ReserveN(now, int(bytes))
	delay := r.DelayFrom(now)
	if delay > 0 {
		b.limitedAt.Store(now.UnixNano())
	}
	if delay <= b.maxDelay {
		b.sendAt = now.Add(delay)
		return nil
	}
	r.CancelAt(now)
	b.refuse(now)
	return b.errLimit
}

// refuse records that rows went to the bucket because of the limit.
func (b *mirrorBudget) refuse(now time.Time) {
	if now.Sub(b.refused) < overloadWithin {
		b.measured = now
		b.wanted.Store(0)
	}
	b.refused = now
}

// Limited reports whether the rate limit is slowing appends down.
func (m *Sender) Limited(now time.Time) bool {
	return now.UnixNano()-m.budget.limitedAt.Load() < int64(loadPeriod)
}

// CountAppend adds an append that asks for the mirror to the measured load.
func (m *Sender) CountAppend(bytes int64) { m.budget.wanted.Add(bytes) }

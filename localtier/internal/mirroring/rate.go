package mirroring

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/mirror"
)

const (
	// Two refusals of a shard within overloadWithin show an overload, and not just one large append.
	overloadWithin = 5 * time.Second
	// The overload ends once the shard's load of one loadPeriod fits.
	loadPeriod = time.Second
	// lightShare is the part of the limit that is divided among the shards before any of them is delayed.
	lightShare = 0.8
	// decayEvery spaces the updates of all shards' loads.
	decayEvery = 50 * time.Millisecond

	// A commit gets as many bytes as the database takes in longestCommit, which bounds the standby's lag.
	// While a quiet shard would have to wait for it, it gets only those of courteousCommit.
	longestCommit   = 250 * time.Millisecond
	courteousCommit = 25 * time.Millisecond
	// minCommitBytes is the least that several shards may put into one commit.
	minCommitBytes = 256 << 10
	// A shard is quiet compared with one that sends quietFactor times as much.
	quietFactor = 8
)

// mirrorBudget limits the bytes that the database receives to what it sustains, and to SenderOptions.Rate.
//
// A shard within its max-min fair share is never held back. At the limit, the others' commits are delayed
// while that is faster than the bucket. Beyond that, such a shard uses only the bucket until its load has
// fallen, because alternating would cost both the uploads and the commits.
type mirrorBudget struct {
	limitedAt atomic.Int64 // the last delay or refusal, in Unix nanoseconds
	capacity  atomic.Pointer[Capacity]

	// The fields below belong to the sender.
	ceiling  float64
	maxDelay time.Duration
	database throughput

	now         time.Time // when the current commit was begun
	sustained   float64   // by the database
	tokens      float64   // bytes; at most those of one second, and negative while shards are delayed
	active      []*shardLoad
	raw, stored float64 // recent bytes of all shards before and after compression, even if they were refused
	decayed     time.Time
}

// shardLoad is one shard's use of the mirrorBudget.
type shardLoad struct {
	// wanted counts the uncompressed bytes of mirrored appends.
	wanted atomic.Int64

	// The fields below belong to the sender.
	rate      float64   // compressed bytes of about the last second; zero unless the shard is in mirrorBudget.active
	ratio     float64   // recent compressed bytes per byte
	skipped   int       // commits of large pieces that did not seem worth compressing
	smallAt   time.Time // when it last sent pieces, if those were small
	notBefore time.Time // of its next commit
	gaveWay   bool      // it has left the last commit to quiet shards
	refused   time.Time
	reason    error     // of that refusal
	measured  time.Time // when wanted was reset; zero unless the shard stays on the bucket
}

func newMirrorBudget(ceiling int64, maxDelay time.Duration) *mirrorBudget {
	b := &mirrorBudget{ceiling: float64(ceiling), maxDelay: maxDelay, sustained: math.Inf(1)}
	b.publishCapacity()
	return b
}

// limit is in bytes per second.
func (b *mirrorBudget) limit() float64 { return min(b.ceiling, b.sustained) }

// advance precedes the decisions about one commit.
func (b *mirrorBudget) advance(now time.Time) {
	b.sustained = b.database.sustained(now)
	b.tokens = min(b.tokens+b.limit()*now.Sub(b.now).Seconds(), b.limit())
	b.now = now
	if now.Sub(b.decayed) < decayEvery {
		return
	}
	decay := math.Exp(-now.Sub(b.decayed).Seconds())
	b.publishCapacity()
	b.raw, b.stored, b.decayed = b.raw*decay, b.stored*decay, now
	for _, l := range b.active {
		l.rate *= decay
		if l.rate < 1 {
			l.rate = 0
		}
	}
	b.active = slices.DeleteFunc(b.active, func(l *shardLoad) bool { return l.rate == 0 })
}

func (b *mirrorBudget) setRate(l *shardLoad, rate float64) {
	if l.rate == 0 {
		b.active = append(b.active, l)
	}
	l.rate = max(rate, 1)
}

// fits reports whether a shard could send at a rate, if no other shard got more than it.
func (b *mirrorBudget) fits(l *shardLoad, rate float64) bool {
	total := rate
	for _, other := range b.active {
		if other != l {
			total += min(other.rate, rate)
		}
	}
	return total <= lightShare*b.limit()
}

// quietComparedWith reports whether l is in use, and far less so than a shard that sends at a rate.
func (l *shardLoad) quietComparedWith(rate float64, now time.Time) bool {
	return now.Sub(l.smallAt) < overloadWithin && quietFactor*l.rate < rate
}

// commitTime returns how long a commit may take that has so many bytes of a shard.
func (b *mirrorBudget) commitTime(l *shardLoad, bytes float64) time.Duration {
	for _, other := range b.active {
		if other != l && other.quietComparedWith(l.rate+bytes, b.now) {
			return max(courteousCommit, b.database.roundTrip)
		}
	}
	return longestCommit
}

// postpones reports whether a shard's uncompressed bytes are left to the next commit. The current one
// has collected bytes, and heaviest is the heaviest of their shards, or nil.
func (b *mirrorBudget) postpones(l *shardLoad, raw, collected int64, heaviest *shardLoad) bool {
	bytes, speed := float64(raw)*cmp.Or(l.ratio, 1), b.database.best()
	if bytes < largeBytes || heaviest == nil {
		l.gaveWay = false
		return false
	}
	// Quiet shards get a commit of their own if that at least halves their wait, but never two in a row.
	doublesWait := bytes > speed*b.database.roundTrip.Seconds()
	l.gaveWay = !l.gaveWay && doublesWait && heaviest.quietComparedWith(l.rate+bytes, b.now)
	if l.gaveWay {
		return true
	}
	full := float64(collected)+bytes > max(minCommitBytes, speed*b.commitTime(l, bytes).Seconds())
	return full && collected >= largeBytes
}

// overloaded saves the compression of pieces that reserve would refuse.
func (b *mirrorBudget) overloaded(l *shardLoad) bool {
	return !l.measured.IsZero() && b.now.Sub(l.measured) < loadPeriod
}

// effort returns the compression that a shard's next pieces are worth.
func (b *mirrorBudget) effort(l *shardLoad) mirror.Effort {
	const incompressible, retryEvery = 0.97, 8
	onBucket := !l.measured.IsZero()
	switch {
	case l.ratio < incompressible && (onBucket || b.tokens < b.limit()/8):
		return mirror.Smaller
	case l.ratio < incompressible || onBucket || !l.smallAt.IsZero():
		return mirror.Fast
	}
	l.skipped++
	if l.skipped%retryEvery == 0 {
		return mirror.Fast
	}
	return mirror.Uncompressed
}

// compressed updates the ratios. A small sample changes them little.
func (b *mirrorBudget) compressed(l *shardLoad, raw, stored int64) {
	b.raw, b.stored = b.raw+float64(raw), b.stored+float64(stored)
	sample, weight := float64(stored)/float64(raw), min(float64(raw)/(8<<10), 0.5)
	l.ratio = cmp.Or(l.ratio, sample)*(1-weight) + sample*weight
}

// reserve allows a shard to send bytes now. If the writer is at its limit, a heavy shard pays for them
// by delaying its next commit, so that no other shard waits.
func (b *mirrorBudget) reserve(l *shardLoad, stored int64) error {
	if !b.resumes(l) {
		return b.refuse(l, b.reason())
	}
	bytes := float64(stored)
	if stored >= largeBytes && bytes > b.sustained*b.commitTime(l, bytes).Seconds() {
		return b.refuse(l, b.slowDatabase())
	}
	if debt := bytes - b.tokens; debt > 0 && !b.fits(l, l.rate+bytes) {
		seconds := debt / b.limit()
		if seconds > b.maxDelay.Seconds() {
			return b.refuse(l, b.reason())
		}
		l.notBefore = b.now.Add(time.Duration(seconds * float64(time.Second)))
		b.limitedAt.Store(b.now.UnixNano())
	}
	b.tokens -= bytes
	b.setRate(l, l.rate+bytes)
	l.smallAt = time.Time{}
	if stored < largeBytes {
		l.smallAt = b.now
	}
	return nil
}

// resumes reports whether a shard may use the mirror, and ends its overload if its load fits again.
func (b *mirrorBudget) resumes(l *shardLoad) bool {
	if l.measured.IsZero() {
		return true
	}
	rate := float64(l.wanted.Load()) * l.ratio / b.now.Sub(l.measured).Seconds()
	if !b.fits(l, rate) {
		return false
	}
	l.measured = time.Time{}
	b.setRate(l, rate) // or all shards on the bucket would find the same capacity free
	return true
}

// refuse records that a shard's rows go to the bucket because of the limit, and returns the reason.
func (b *mirrorBudget) refuse(l *shardLoad, reason error) error {
	if !l.measured.IsZero() || b.now.Sub(l.refused) < overloadWithin {
		l.measured = b.now
		l.wanted.Store(0)
	}
	l.refused = b.now
	l.reason = reason
	b.limitedAt.Store(b.now.UnixNano())
	return reason
}

// reason names the limit that applies.
func (b *mirrorBudget) reason() error {
	if b.sustained < b.ceiling {
		return b.slowDatabase()
	}
	return fmt.Errorf("the writer exceeds --mirror-rate (%.0f bytes per second); raise it if the database can take more", b.ceiling)
}

func (b *mirrorBudget) slowDatabase() error {
	return fmt.Errorf("the database sustains only about %.0f bytes per second from this writer; check its disk, and its synchronous standby", b.sustained)
}

// Limited reports whether the limit is slowing appends down.
func (m *Sender) Limited(now time.Time) bool {
	return now.UnixNano()-m.budget.limitedAt.Load() < int64(2*loadPeriod)
}

// CountAppend adds an append that asks for the mirror to the shard's measured load.
func (m *Mirror) CountAppend(bytes int64) { m.load.wanted.Add(bytes) }

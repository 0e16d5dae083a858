package auditor

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/orphan"
	"github.com/strandline/strandline/probe"
)

const (
	// DefaultInterval between looks for due markers: what a grace of seconds needs,
	// and a query or two a second for a catalog.
	DefaultInterval = 2 * time.Second
	// DefaultLease of a taken marker: longer than a usual pass, short enough that a
	// dead auditor's work is soon taken again. A pass that outlives it is safe.
	DefaultLease = 30 * time.Second
	// DefaultConcurrency is how many duties, and how many markers of a duty, are
	// worked on at once.
	DefaultConcurrency = 4
	// DefaultBackoff is the first pause of a failed marker, doubled by attempt.
	DefaultBackoff = time.Second
	// DefaultBackoffMax keeps a broken marker to a few looks an hour.
	DefaultBackoffMax = 10 * time.Minute
	// DefaultSweepEvery is the design's "daily".
	DefaultSweepEvery = 24 * time.Hour
	// DefaultAbsorbEvery is the pace of looks at chains without a living owner: a GET
	// each, and a successor absorbs by itself.
	DefaultAbsorbEvery = 30 * time.Second
	// DefaultRetentionEvery is the pace of plans for chains without an owner, a query or
	// two each: nothing but garbage waits for them.
	DefaultRetentionEvery = time.Minute
	// DefaultConsumerHoldMax is how many bytes of slots a slow consumer holds back.
	DefaultConsumerHoldMax = 64 << 30
	// DefaultGCMaxAge lets a week of deletions share one rewrite of an object.
	DefaultGCMaxAge = 7 * 24 * time.Hour
	// DefaultCleanKeyBytes holds 4.4 million keys.
	DefaultCleanKeyBytes = 128 << 20
	// maxGCMaxAge keeps deadlines within the range of the catalog's timestamps.
	maxGCMaxAge = 100 * 365 * 24 * time.Hour
	// MaxLinger is the most that Once waits by default for what is due soon.
	MaxLinger = 5 * time.Second
)

// Config holds the tunables. Zero fields take the defaults.
type Config struct {
	Interval        time.Duration
	Lease           time.Duration
	Batch           int // markers a take; at most a bulk delete's worth
	Concurrency     int
	Backoff         time.Duration
	BackoffMax      time.Duration
	SweepEvery      time.Duration
	AbsorbEvery     time.Duration
	RetentionEvery  time.Duration
	Sweep           bool // reclaim settled keys that nothing watches
	ConsumerHoldMax int64
	// GCLeast dead bytes, and half of the object, are worth a rewrite.
	GCLeast int64
	// GCMaxAge is how long deleted rows may stay in an object or slot before it is
	// rewritten, however few they are.
	GCMaxAge time.Duration
	// Duties to run; empty: all.
	Duties []string
	// AcceptVersioned lets purges complete although a bucket keeps old versions, and raises no alarm.
	AcceptVersioned bool
	// CleanEvery is the pause between checks of compacted topics; the default is five Intervals.
	CleanEvery time.Duration
	// CleanKeyBytes bounds the memory for their keys, 30 bytes each. More keys take more passes.
	CleanKeyBytes int64

	// ProducerWindow has the writers' limits. Leave it zero, except in the simulator.
	ProducerWindow producerwindow.Limits
}

func (c Config) withDefaults() Config {
	c.Interval = cmp.Or(c.Interval, DefaultInterval)
	c.Lease = cmp.Or(c.Lease, DefaultLease)
	c.Batch = cmp.Or(c.Batch, orphan.BatchMax)
	c.Concurrency = cmp.Or(c.Concurrency, DefaultConcurrency)
	c.Backoff = cmp.Or(c.Backoff, DefaultBackoff)
	c.BackoffMax = cmp.Or(c.BackoffMax, max(DefaultBackoffMax, c.Backoff))
	c.SweepEvery = cmp.Or(c.SweepEvery, DefaultSweepEvery)
	c.AbsorbEvery = cmp.Or(c.AbsorbEvery, DefaultAbsorbEvery)
	c.RetentionEvery = cmp.Or(c.RetentionEvery, DefaultRetentionEvery)
	c.ConsumerHoldMax = cmp.Or(c.ConsumerHoldMax, DefaultConsumerHoldMax)
	c.GCLeast = cmp.Or(c.GCLeast, probe.DefaultGCLeast)
	c.GCMaxAge = cmp.Or(c.GCMaxAge, DefaultGCMaxAge)
	c.CleanEvery = cmp.Or(c.CleanEvery, 5*c.Interval)
	c.CleanKeyBytes = cmp.Or(c.CleanKeyBytes, DefaultCleanKeyBytes)
	return c
}

// Validate refuses values that cannot be meant, all at once.
func (c Config) Validate() error {
	var errs []error
	refuse := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf("auditor: "+format, args...))
		}
	}
	refuse(c.Interval < 0, "interval %v: must be positive", c.Interval)
	refuse(c.Lease < 0 || c.Lease > 0 && c.Lease < time.Second, "lease %v: must be 1s or more", c.Lease)
	refuse(c.Batch < 0 || c.Batch > orphan.BatchMax, "batch %d: must be 1 to %d", c.Batch, orphan.BatchMax)
	refuse(c.Concurrency < 0, "concurrency %d: must be 1 or more", c.Concurrency)
	refuse(c.Backoff < 0 || c.BackoffMax < 0 || c.BackoffMax > 0 && c.BackoffMax < c.Backoff,
		"back-off %v up to %v: must be positive and ascending", c.Backoff, c.BackoffMax)
	refuse(c.AbsorbEvery < 0, "absorb-every %v: must be positive", c.AbsorbEvery)
	refuse(c.RetentionEvery < 0, "retention-every %v: must be positive", c.RetentionEvery)
	refuse(c.SweepEvery < 0, "sweep-every %v: must be positive", c.SweepEvery)
	refuse(c.GCMaxAge < 0 || c.GCMaxAge > maxGCMaxAge, "gc-max-age %v: use a duration from 0 to 100 years", c.GCMaxAge)
	refuse(c.GCLeast < 0, "gc-least %d: must be a positive number of bytes", c.GCLeast)
	refuse(c.ConsumerHoldMax < 0, "consumer-hold-max %d: must be a positive number of bytes", c.ConsumerHoldMax)
	refuse(c.CleanEvery < 0 || c.CleanKeyBytes < 0, "CleanEvery %v and CleanKeyBytes %d: must be positive", c.CleanEvery, c.CleanKeyBytes)
	for _, d := range c.Duties {
		refuse(!known(d), "duty %q: must be one of %v", d, dutyNames())
	}
	return errors.Join(errs...)
}

// Linger is how long Once waits by default for markers that come due: what two
// phases of a short grace take, and never long on a usual one.
func Linger(readGrace time.Duration) time.Duration { return min(3*readGrace, MaxLinger) }

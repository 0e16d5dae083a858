package localtier

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/segment"
)

// appendShared reports whether the append waited for more than one upload takes. It appends from any goroutine.
func (b *slowBucket) appendShared(stream string, rows int) (delayed bool) {
	start := time.Now()
	if _, err := b.writer.Append(b.t.Context(), stream, make([]segment.Row, rows), AckShared); err != nil {
		b.t.Error(err)
	}
	return time.Since(start) > putTime*13/10
}

func TestCallersThatWaitSkipTheWindow(t *testing.T) {
	t.Parallel()
	const rounds = 200
	for name, c := range map[string]struct {
		shards   uint32
		cfg      Config
		callers  int
		pause    time.Duration
		mostRows int
		skips    bool
	}{
		"one caller":        {1, Config{}, 1, 0, 1, true},
		"a shell loop":      {1, Config{}, 1, 25 * time.Millisecond, 1, true},
		"batches that vary": {1, Config{}, 1, 0, 100, true},
		"sixteen callers":   {1, Config{}, 16, time.Millisecond, 1, true},
		"shards at random":  {4, Config{}, 1, 0, 1, true},
		"fixed window":      {1, Config{SharedWindow: DefaultSharedWindow}, 1, 0, 1, false},
	} {
		withSlowBucket(t, c.shards, c.cfg, func(t *testing.T, b *slowBucket) {
			var delayed atomic.Int64
			var callers sync.WaitGroup
			for i := range c.callers {
				callers.Go(func() {
					random := rand.New(rand.NewPCG(1, uint64(i)))
					for range rounds {
						time.Sleep(c.pause + time.Duration(i)*100*time.Microsecond)
						if b.appendShared(b.streams[random.IntN(len(b.streams))], 1+random.IntN(c.mostRows)) {
							delayed.Add(1)
						}
					}
				})
			}
			callers.Wait()
			if few := delayed.Load() <= int64(c.callers)*rounds/10; few != c.skips || b.puts.Load() > rounds+2 {
				t.Errorf("%s: %d appends were delayed, and %d rounds took %d PUTs", name, delayed.Load(), rounds, b.puts.Load())
			}
		})
	}
}

func TestCallersThatWaitKeepToTheUploadBudget(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 6, Config{}, func(t *testing.T, b *slowBucket) {
		const seconds = 20
		var callers sync.WaitGroup
		for _, stream := range b.streams {
			callers.Go(func() {
				for start := time.Now(); time.Since(start) < seconds*time.Second; {
					b.appendShared(stream, 1)
				}
			})
		}
		callers.Wait()
		if puts := b.puts.Load(); puts > seconds*DefaultPublishRate || puts < seconds*28 {
			t.Errorf("%d PUTs in %d seconds, want nearly all of the budget", puts, seconds)
		}
	})
}

func TestPacedLoadsKeepTheirBill(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	const duration = time.Minute
	open := func(pause func(*rand.Rand) time.Duration) func(*slowBucket) {
		return func(b *slowBucket) {
			var appends sync.WaitGroup
			defer appends.Wait()
			random := rand.New(rand.NewPCG(1, 1))
			for start := time.Now(); time.Since(start) < duration; time.Sleep(pause(random)) {
				appends.Go(func() { b.appendShared("s", 1) })
			}
		}
	}
	// gathering sends what has accumulated as soon as its last append is acknowledged, as tail -f | append does.
	gathering := func(every time.Duration) func(*slowBucket) {
		return func(b *slowBucket) {
			for start, sent := time.Now(), 0; time.Since(start) < duration; {
				time.Sleep(time.Until(start.Add(time.Duration(sent) * every)))
				due := int(time.Since(start)/every) + 1
				b.appendShared("s", due-sent)
				sent = due
			}
		}
	}
	for _, perSecond := range []time.Duration{3, 5, 7, 10, 19, 100} {
		every := time.Second / perSecond
		for name, load := range map[string]func(*slowBucket){
			"even":      open(func(*rand.Rand) time.Duration { return every }),
			"random":    open(func(r *rand.Rand) time.Duration { return time.Duration(r.ExpFloat64() * float64(every)) }),
			"gathering": gathering(every),
		} {
			var puts []int64
			for _, cfg := range []Config{{SharedWindow: DefaultSharedWindow}, {}} {
				withSlowBucket(t, 1, cfg, func(_ *testing.T, b *slowBucket) {
					load(b)
					puts = append(puts, b.puts.Load())
				})
			}
			// The few trials that a gathering client fails become rare.
			if fixed := puts[0]; puts[1] > fixed+4 {
				t.Errorf("%s, %d rows per second: %d PUTs, and %d with a fixed window", name, perSecond, puts[1], fixed)
			}
		}
	}
}

func TestCallersThatWaitNeedNoTrialAfterAPause(t *testing.T) {
	t.Parallel()
	const rounds = 10
	withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
		for series, callers := range []int{4, 4, 16, 16, 1} {
			var delayed atomic.Int64
			var running sync.WaitGroup
			before := b.puts.Load()
			for i := range callers {
				running.Go(func() {
					for range rounds {
						time.Sleep(time.Duration(i+1) * 100 * time.Microsecond)
						if b.appendShared("s", 1) {
							delayed.Add(1)
						}
					}
				})
			}
			running.Wait()
			sameCallers := series == 1 || series == 3
			if puts := b.puts.Load() - before; sameCallers && (delayed.Load() > 0 || puts != rounds) {
				t.Errorf("%d callers after a pause: %d appends were delayed, and %d rounds took %d PUTs", callers, delayed.Load(), rounds, puts)
			}
			time.Sleep(3 * time.Second)
		}
	})
}

package localtier

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// slowDatabase takes a round trip for each commit of the mirror, and time for its bytes.
type slowDatabase struct {
	catalog.Catalog
	perSecond, roundTrip atomic.Int64
	stall                atomic.Int64 // extends the next commit

	mu      sync.Mutex
	commits []commitSize
}

type commitSize struct {
	bytes  int64
	shards []segment.Shard
}

type slowTable struct {
	mirrortable.Store
	d *slowDatabase
}

func (d *slowDatabase) Mirror() mirrortable.Store { return slowTable{d.Catalog.Mirror(), d} }

func (s slowTable) Append(ctx context.Context, pieces []mirrortable.Piece) (map[segment.Chain]mirrortable.Outcome, error) {
	var c commitSize
	for i := range pieces {
		c.bytes, c.shards = c.bytes+int64(len(pieces[i].Data)), append(c.shards, pieces[i].Chain.Shard)
	}
	s.d.mu.Lock()
	s.d.commits = append(s.d.commits, c)
	s.d.mu.Unlock()
	time.Sleep(time.Duration(s.d.roundTrip.Load() + s.d.stall.Swap(0) + c.bytes*int64(time.Second)/s.d.perSecond.Load()))
	return s.Store.Append(ctx, pieces)
}

// take returns the commits since its last call.
func (d *slowDatabase) take() (commits []commitSize) {
	d.mu.Lock()
	defer d.mu.Unlock()
	commits, d.commits = d.commits, nil
	return commits
}

func withSlowDatabase(t *testing.T, shards uint32, perSecond int64, cfg Config, test func(*testing.T, *slowBucket, *slowDatabase)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := &slowDatabase{Catalog: memory.New(memory.Options{})}
		d.perSecond.Store(perSecond)
		d.roundTrip.Store(int64(time.Millisecond))
		runSlowBucket(t, d, shards, cfg, func(t *testing.T, b *slowBucket) {
			b.enableMirror()
			test(t, b, d)
		})
	})
}

// offer starts ten appends per second on each shard, whatever their latency, and returns each shard's
// fallbacks. perSecond has the shards' rates in bytes.
func (b *slowBucket) offer(seconds int, perSecond ...int) (fallbacks []int64) {
	before := b.writer.Status()
	var wg sync.WaitGroup
	for range 10 * seconds {
		for shard, rate := range perSecond {
			wg.Go(func() { b.appendMirrored(b.streams[shard], incompressible(rate/10)) })
			time.Sleep(time.Second / 10 / time.Duration(len(perSecond)))
		}
	}
	wg.Wait()
	for shard, s := range b.writer.Status() {
		fallbacks = append(fallbacks, s.MirrorFallbacks-before[shard].MirrorFallbacks)
	}
	return fallbacks
}

func TestOnlyTheHeaviestShardsFallBack(t *testing.T) {
	const limit = testMirrorRate
	withSlowDatabase(t, 4, 1<<30, Config{MirrorRate: limit}, func(t *testing.T, b *slowBucket, _ *slowDatabase) {
		load := []int{5 * limit, 100, limit / 4, 2 * limit}
		if got := b.offer(10, load...); got[1] > 0 || got[2] > 0 {
			t.Errorf("light shards fell back when the overload began: %v", got)
		}
		if got, want := b.offer(10, load...), []int64{100, 0, 0, 100}; !slices.Equal(got, want) {
			t.Errorf("the shards had %v fallbacks, want %v", got, want)
		}
	})
}

func TestASlowDatabaseLimitsTheMirror(t *testing.T) {
	const sustains = 512 << 10
	withSlowDatabase(t, 2, sustains, Config{MirrorRate: 128 << 20}, func(t *testing.T, b *slowBucket, d *slowDatabase) {
		b.offer(3, 2*sustains, 100)
		d.take()
		fallbacks := b.offer(10, 2*sustains, 100)
		var sent int64
		for _, c := range d.take() {
			sent += c.bytes
		}
		if fallbacks[0] < 90 || fallbacks[1] > 0 || sent > sustains {
			t.Errorf("the shards had %v fallbacks, and the database got %d bytes", fallbacks, sent)
		}
		d.perSecond.Store(1 << 30)
		b.offer(20, 2*sustains, 100)
		if fallbacks := b.offer(2, 2*sustains, 100); fallbacks[0] > 0 {
			t.Errorf("the database has recovered, but the shards had %v fallbacks", fallbacks)
		}
	})
}

func TestAStallOrADistanceIsNoLimit(t *testing.T) {
	const rate = 1 << 20
	withSlowDatabase(t, 2, 100*rate, Config{MirrorRate: 128 << 20}, func(t *testing.T, b *slowBucket, d *slowDatabase) {
		b.offer(1, rate, 100)
		d.stall.Store(int64(800 * time.Millisecond))
		if got := b.offer(3, rate, 100); got[0] > 0 {
			t.Errorf("after a stall the shards had %v fallbacks", got)
		}
		d.roundTrip.Store(int64(30 * time.Millisecond))
		b.offer(5, 100, 100)
		if got := b.offer(3, rate, 100); got[0] > 0 {
			t.Errorf("with a distant database the shards had %v fallbacks", got)
		}
	})
}

func TestAQuietShardDoesNotShareLargeCommits(t *testing.T) {
	withSlowDatabase(t, 2, 50<<20, Config{MirrorRate: 128 << 20}, func(t *testing.T, b *slowBucket, d *slowDatabase) {
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				for range 30 {
					b.appendMirrored(b.streams[0], incompressible(128<<10))
				}
			})
		}
		for range 20 {
			time.Sleep(7 * time.Millisecond)
			b.append(b.streams[1], 10, AckMirrored)
		}
		wg.Wait()
		shared := slices.DeleteFunc(d.take(), func(c commitSize) bool { return !slices.Contains(c.shards, 1) || c.bytes < 128<<10 })
		if _, fallbacks, _ := b.mirrorCounts(); len(shared) > 1 || fallbacks > 0 {
			t.Errorf("%d quiet appends shared a large commit, and %d appends fell back", len(shared), fallbacks)
		}
	})
}

func TestAHeavyShardIsUploadedBeforeMirrorMax(t *testing.T) {
	const most = 1 << 20
	withSlowDatabase(t, 2, 1<<30, Config{MirrorMax: most}, func(t *testing.T, b *slowBucket, _ *slowDatabase) {
		before := b.puts.Load()
		if got := b.offer(10, most/2, 100); got[0] > 0 || got[1] > 0 || b.puts.Load()-before > 7 {
			t.Errorf("the shards had %v fallbacks, with %d PUTs", got, b.puts.Load()-before)
		}
	})
}

func TestCompressionResumesAfterIncompressibleRows(t *testing.T) {
	const size, appends = 64 << 10, 32
	withSlowDatabase(t, 1, 1<<30, Config{}, func(t *testing.T, b *slowBucket, d *slowDatabase) {
		for range 10 {
			b.appendMirrored(b.streams[0], incompressible(size))
		}
		d.take()
		for range appends {
			b.append(b.streams[0], size, AckMirrored)
		}
		uncompressed := slices.DeleteFunc(d.take(), func(c commitSize) bool { return c.bytes < size })
		if n := len(uncompressed); n == 0 || n >= 8 {
			t.Errorf("%d of %d commits were not compressed, want only the first few", n, appends)
		}
	})
}

func TestCapacityFollowsTheLimitAndTheCompression(t *testing.T) {
	const limit = 1 << 20
	withSlowDatabase(t, 1, 1<<30, Config{MirrorRate: limit}, func(t *testing.T, b *slowBucket, _ *slowDatabase) {
		b.offer(3, limit/2)
		sustained := b.writer.Capacity().Sustained
		if sustained < limit/2 || sustained > limit {
			t.Errorf("the capacity is %.0f bytes per second", sustained)
		}
		b.offer(3, 4*limit)
		b.offer(3, int(sustained))
		if got := b.offer(3, int(sustained)); got[0] > 0 {
			t.Errorf("a load within the capacity had %d fallbacks", got[0])
		}
		for range 30 {
			b.append(b.streams[0], limit/10, AckMirrored)
			time.Sleep(time.Second / 10)
		}
		if got := b.writer.Capacity().Sustained; got < 2*limit {
			t.Errorf("for compressible rows the capacity is %.0f bytes per second", got)
		}
	})
}

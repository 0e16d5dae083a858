package broker

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// sharedWriter is a writer whose appends take a fixed time.
type sharedWriter struct {
	capacity localtier.Capacity
	latency  time.Duration
	// crowding is what each request in flight adds to a new one.
	crowding time.Duration
	inFlight atomic.Int64
	shares   appendShares
	accounts access.Accounts
}

func (w *sharedWriter) Capacity() localtier.Capacity { return w.capacity }

// team appends on each of its connections, one request at a time.
type team struct {
	name        string
	shards      []segment.Shard
	connections int
	bytes       int64
	pause       time.Duration

	appended, waits, inFlight, mostInFlight atomic.Int64
}

// run counts only after a second, in which the loads are measured.
func (w *sharedWriter) run(seconds int, teams ...*team) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, team := range teams {
		for range team.connections {
			wg.Go(func() { w.send(ctx, team) })
		}
	}
	time.Sleep(time.Second)
	for _, team := range teams {
		team.appended.Store(0)
		team.mostInFlight.Store(0)
	}
	time.Sleep(time.Duration(seconds) * time.Second)
	cancel()
	wg.Wait()
}

func (w *sharedWriter) send(ctx context.Context, team *team) {
	for i := 0; ctx.Err() == nil; i++ {
		began := time.Now()
		done, err := w.shares.await(ctx, appendLoad{by: w.accounts.Named(team.name), shard: team.shards[i%len(team.shards)], appends: 1, bytes: team.bytes}, w)
		if err != nil {
			return
		}
		if time.Since(began) > 0 {
			team.waits.Add(1)
		}
		team.appended.Add(team.bytes)
		if n := team.inFlight.Add(1); n > team.mostInFlight.Load() {
			team.mostInFlight.Store(n)
		}
		time.Sleep(w.latency + time.Duration(w.inFlight.Add(1)-1)*w.crowding)
		w.inFlight.Add(-1)
		team.inFlight.Add(-1)
		done()
		time.Sleep(team.pause)
	}
}

const testCapacity = 1 << 20

func slowMirror() *sharedWriter {
	return &sharedWriter{capacity: localtier.Capacity{Sustained: testCapacity, Speed: 1 << 30, RoundTrip: time.Millisecond}, latency: 10 * time.Millisecond}
}

func backfill(name string, connections int, shards ...segment.Shard) *team {
	return &team{name: name, shards: shards, connections: connections, bytes: 32 << 10}
}

func quietTeam(shard segment.Shard) *team {
	return &team{name: "quiet", shards: []segment.Shard{shard}, connections: 1, bytes: 100, pause: 50 * time.Millisecond}
}

func TestCallersOfAShardDivideTheMirror(t *testing.T) {
	t.Parallel()
	const seconds = 10
	for name, c := range map[string]struct {
		heavy []*team
		quiet segment.Shard
	}{
		"one shard":           {[]*team{backfill("a", 8, 0)}, 0},
		"all shards":          {[]*team{backfill("a", 8, 0, 1, 2, 3)}, 2},
		"a quiet Kafka user":  {[]*team{backfill("a", 8, 0)}, anyShard},
		"a Kafka backfill":    {[]*team{backfill("a", 8, anyShard)}, 1},
		"unequal connections": {[]*team{backfill("a", 16, 0), backfill("b", 1, 1)}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, quiet := slowMirror(), quietTeam(c.quiet)
				w.run(seconds, append(slices.Clone(c.heavy), quiet)...)
				var total int64
				for _, team := range c.heavy {
					total += team.appended.Load()
					if equal := seconds * testCapacity / int64(len(c.heavy)+1); team.appended.Load() < equal*9/10 {
						t.Errorf("%s appended %d bytes, but its share is %d", team.name, team.appended.Load(), equal)
					}
				}
				if total < seconds*testCapacity*9/10 || total > seconds*testCapacity*11/10 || quiet.waits.Load() > 0 {
					t.Errorf("the backfills appended %d bytes, and the quiet team waited %d times", total, quiet.waits.Load())
				}
				if limited := w.accounts.Limited(); len(limited) != len(c.heavy) || !slices.Equal(limited[0].Reasons, []string{"mirror"}) {
					t.Errorf("the limited callers are %+v", limited)
				}
			})
		})
	}
}

func TestACallerAloneOnItsShardsIsNotPaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, heavy := slowMirror(), backfill("a", 4, 0, 1)
		if w.run(2, heavy, quietTeam(2)); heavy.waits.Load() > 0 {
			t.Errorf("next to a team on another shard, it waited %d times", heavy.waits.Load())
		}
		w.run(1, heavy, quietTeam(1))
		time.Sleep(activeFor)
		heavy = backfill("a", 200, 0, 1)
		if w.run(1, heavy); heavy.waits.Load() > 0 {
			t.Errorf("after the other team has left, it waited %d times", heavy.waits.Load())
		}
	})
}

func TestAHeavyCallerLeavesShortQueuesForAQuietOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fast := func(latency time.Duration) *sharedWriter {
			return &sharedWriter{capacity: localtier.Capacity{Sustained: 1 << 40, Speed: 32 << 20, RoundTrip: time.Millisecond}, latency: latency}
		}
		heavy, quiet := backfill("a", 32, 0), quietTeam(1)
		if fast(5*time.Millisecond).run(1, heavy, quiet); heavy.mostInFlight.Load() > 3 || quiet.waits.Load() > 0 {
			t.Errorf("it had %d requests in flight, and the quiet team waited %d times", heavy.mostInFlight.Load(), quiet.waits.Load())
		}
		heavy = backfill("a", 32, 0)
		if fast(250*time.Millisecond).run(1, heavy, quietTeam(1)); heavy.mostInFlight.Load() < 16 {
			t.Errorf("while it waited for the bucket, it had only %d requests in flight", heavy.mostInFlight.Load())
		}
		heavy = backfill("a", 32, 0)
		if fast(5*time.Millisecond).run(1, heavy, backfill("b", 16, 0)); heavy.mostInFlight.Load() < 32 {
			t.Errorf("without a quiet team, it had only %d requests in flight", heavy.mostInFlight.Load())
		}
	})
}

func TestAQuietCallersLatencyAdjustsTheWindow(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for crowding, want := range map[time.Duration]struct{ least, most int64 }{0: {24, 256}, time.Millisecond: {1, 12}} {
		synctest.Test(t, func(t *testing.T) {
			w := &sharedWriter{capacity: localtier.Capacity{Speed: 256 << 20, RoundTrip: 2 * time.Millisecond}, latency: 2 * time.Millisecond, crowding: crowding}
			heavy, quiet := &team{name: "a", shards: []segment.Shard{0}, connections: 256, bytes: 32 << 10}, quietTeam(1)
			quiet.pause = 3 * time.Millisecond
			w.run(0, quiet)
			w.run(8, heavy, quiet)
			w.run(1, heavy, quiet)
			if got := heavy.mostInFlight.Load(); got < want.least || got > want.most {
				t.Errorf("at %v per request, the heavy team had %d in flight, want %+v", crowding, got, want)
			}
		})
	}
}

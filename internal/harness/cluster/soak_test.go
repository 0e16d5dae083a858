//go:build unix

package cluster

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/client"
)

var (
	duration = flag.Duration("duration", 30*time.Second, "minimum time of random faults; each kind occurs at least once")
	pace     = flag.Duration("pace", 400*time.Millisecond, "a producer's longest pause; a longer one lightens all load")
	modes    = flag.String("modes", "recommended", "soaks to run, each recommended, lossless, gameday, sqlite, postgres, auto, rebuild, auto+rebuild, managed, mirror, kafka or transactions")
)

func staticSoak() scenario {
	return scenario{
		shards: 4, writerCount: 2, auditorCount: 2, pace: *pace, fatStreams: 2,
		writerFlags: "--shared-window 150ms --segment-age 1s --retention-every 1s --lease-time " + shortLease.String(),
	}
}

// soakLoad starts every client. Consumers and retention need a fixed set of shards.
func (r *run) soakLoad() {
	if r.sharedOnly {
		r.follow(r.nameOn(1, "a/b"), r.client(r.readers...), client.ReadOptions{})
	} else {
		r.consume("fast", r.pace*3/2)
		r.consume("slow", r.pace*8)
		r.ok(r.cli("topology set --retention interest --retain-segment-size 64KiB --min-retained-segments 1"))
	}
	if r.mirrored {
		r.followUnpublished(r.nameOn(2, "a/b"), r.client(r.writers...))
	}
	r.produce()
	r.every(r.pace, func(*rand.Rand) { r.watch.poll() })
	r.awaitAppends()
	r.paused("start")
	r.read()
	r.operate()
}

// TestSoak injects random faults into real processes.
func TestSoak(t *testing.T) {
	t.Parallel()
	least := map[string]int{"rows compared under load": 1, "rows compared at the end": 1, "objects reaped": 1, "takeovers": 1}
	special := map[string]func(*testing.T){
		"recommended": soakRecommended, "lossless": soakLossless, "gameday": soakGameDay, "managed": soakManaged,
		"mirror": soakMirror, "kafka": soakKafka, "transactions": soakTransactions,
	}
	for mode := range strings.SplitSeq(*modes, ",") {
		t.Run(mode, func(t *testing.T) {
			if soak := special[mode]; soak != nil {
				soak(t)
				return
			}
			if !slices.Contains([]string{"sqlite", "postgres", "auto", "rebuild", "auto+rebuild"}, mode) {
				t.Fatal("unknown mode; see -modes")
			}
			s, rebuilds := staticSoak(), strings.HasSuffix(mode, "rebuild")
			s.Postgres, s.auto = mode != "sqlite", strings.HasPrefix(mode, "auto")
			if s.auto || rebuilds {
				s.sharedOnly, s.readerCount = true, 1
			}
			if s.auto {
				s.writerCount, s.writerFlags, s.fatStreams = 4, "", 1 // default timings, to measure real pauses
			}
			s.test(t, least, func(r *run) {
				r.soakLoad()
				c := &chaos{run: r, rng: rand.New(rand.NewPCG(r.seed, 0))}
				faults := c.commonFaults()
				if s.auto {
					faults = append(faults, c.autoFaults()...)
				} else if !rebuilds {
					faults = append(faults, c.staticFaults()...)
				}
				if rebuilds {
					faults = append(faults, c.rebuildFaults()...)
				}
				c.inject(*duration, faults)
				r.awaitCount("rows acknowledged as shared", 100)
				r.awaitCount("rows acknowledged", 500)
				r.awaitCount("objects compacted", 10)
				if s.auto || !rebuilds {
					r.awaitCount("takeovers", 1) // the last fault may be newer than the last poll
				}
				r.finish()
			})
		})
	}
}

// soakManaged injects the routine events of managed services, and restarts no process.
func soakManaged(t *testing.T) {
	s := scenario{
		Servers: Servers{Postgres: true, Managed: true}, auto: true, sharedOnly: true,
		shards: 4, writerCount: 2, auditorCount: 1, readerCount: 1, pace: *pace, fatStreams: 1,
	}
	s.test(t, map[string]int{"rows compared under load": 1, "rows compared at the end": 1}, func(r *run) {
		r.soakLoad()
		c := &chaos{run: r, rng: rand.New(rand.NewPCG(r.seed, 0))}
		c.inject(*duration, c.managedFaults())
		r.awaitCount("rows acknowledged as shared", 100)
		r.finish()
	})
}

// soakMirror loses disks and fails the catalog over while acknowledged rows are only mirrored.
func soakMirror(t *testing.T) {
	s := scenario{
		Servers: Servers{Postgres: true, Managed: true}, auto: true, sharedOnly: true, mirrored: true,
		shards: 4, writerCount: 4, auditorCount: 2, readerCount: 1, pace: *pace, fatStreams: 1,
	}
	least := map[string]int{"rows compared under load": 1, "rows compared at the end": 1, "mirrored rows on lost disks": 1, "takeovers": 1}
	s.test(t, least, func(r *run) {
		r.soakLoad()
		c := &chaos{run: r, rng: rand.New(rand.NewPCG(r.seed, 0))}
		c.inject(*duration, slices.Concat(c.commonFaults(), c.autoFaults(), c.mirrorFaults()))
		r.awaitCount("rows acknowledged as mirrored", 500)
		r.finish()
	})
}

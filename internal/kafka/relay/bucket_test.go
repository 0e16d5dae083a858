package relay

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
)

const paysAlone = 400_000

func repeated(count, size int) []int { return slices.Repeat([]int{size}, count) }

func TestBucketDeliversAPrefixUnderFaults(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	var puts, cut int64
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inZones(t, func(t *testing.T, z *zones) {
				lossy := seed%2 == 1
				z.startRandom(seed, lossy)
				z.clients.Wait()
				if !lossy && z.cut.Load() > 0 {
					t.Error("failed uploads, slow readers or a lack of memory cut a connection")
				}
				// The first requests can fail before anything was saved.
				if loss := z.puts.Load()*putPrice + z.gets.Load()*getPrice - z.bytesBy(RouteBucket); loss > 10*putPrice {
					t.Errorf("relaying lost the price of %d bytes", loss)
				}
				puts, cut = puts+z.puts.Load(), cut+z.cut.Load()
			})
		})
	}
	if puts < 100 || cut < 10 {
		t.Errorf("the seeds made only %d uploads, and cut %d connections", puts, cut)
	}
}

func (z *zones) startRandom(seed uint64, lossy bool) {
	random := rand.New(rand.NewPCG(seed, 0))
	z.onPut = func(n int64) bucketFault {
		return bucketFault(rand.New(rand.NewPCG(seed, uint64(n))).IntN(3 * int(bucketFaults))) // the others work
	}
	if lossy {
		z.onGet = z.onPut
	}
	for i := range z.writers {
		z.restart(i, 1<<(21+random.IntN(8)))
		z.makeBusy(i)
	}
	for i := range 12 {
		f := flow{from: i % 3, to: (i + 1 + random.IntN(2)) % 3, fetch: random.IntN(2) == 0, every: time.Duration(random.IntN(60)) * time.Millisecond}
		f.stall = time.Duration(max(random.IntN(20)-15, 0)) * time.Second
		for range 20 {
			f.sizes = append(f.sizes, random.IntN([]int{900, 40_000, 500_000}[random.IntN(3)]))
		}
		c := z.start(f)
		faults := []func(){c.stop, c.abort, func() { _ = c.client.Close() }, func() { _ = c.owner.Close() }}
		if n := random.IntN(12); lossy && n < len(faults) {
			time.AfterFunc(time.Duration(random.IntN(900))*time.Millisecond, faults[n])
		}
	}
}

// A writer's share of 50 MB/s is 11 MB/s of requests, and as much in responses.
func TestBucketRequestsFollowWindows(t *testing.T) {
	t.Parallel()
	inZones(t, func(t *testing.T, z *zones) {
		z.makeBusy(0)
		for i := range 20 {
			z.start(flow{to: 1 + i%2, sizes: repeated(60, 18_000), every: 33 * time.Millisecond})
			z.start(flow{to: 1 + i%2, fetch: true, sizes: repeated(8, 138_000), every: 250 * time.Millisecond})
		}
		z.clients.Wait()
		puts, crossed := z.puts.Load(), z.bytesBy(RouteCrossZone)
		if z.want(puts, 2*puts, 0); puts > 20 || crossed > z.bytesBy(RouteBucket)/100 {
			t.Errorf("20 windows made %d PUTs, and %d bytes crossed zones", puts, crossed)
		}
	})
}

func TestBucketIsUsedOnlyIfItPays(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flows      []flow
		puts, gets int64
	}{
		"idle":                     {[]flow{{to: 1}}, 0, 0},
		"one receiver":             {[]flow{{to: 1, sizes: repeated(2, 140_000)}}, 1, 1},
		"the same for two":         {[]flow{{to: 1, sizes: []int{140_000}}, {to: 2, sizes: []int{140_000}}}, 0, 0},
		"too little for a GET":     {[]flow{{to: 1, sizes: []int{paysAlone}}, {to: 2, sizes: []int{19_000}}}, 1, 1},
		"too many pointers":        {[]flow{{to: 1, sizes: repeated(90, 3100)}}, 0, 0},
		"small ones in between":    {[]flow{{to: 1, sizes: []int{140_000, 10, 140_000, 10}}}, 1, 1},
		"larger than a window":     {[]flow{{to: 1, sizes: []int{2000, windowBytes + 1, paysAlone}}}, 2, 2},
		"too large":                {[]flow{{to: 1, sizes: []int{maxMessageBytes}}}, 0, 0},
		"within a zone":            {[]flow{{sizes: []int{paysAlone}}}, 0, 0},
		"anonymous producer":       {[]flow{{to: 1, anonymous: true, sizes: []int{paysAlone}}}, 0, 0},
		"anonymous consumer":       {[]flow{{to: 1, anonymous: true, fetch: true, sizes: []int{paysAlone}}}, 0, 0},
		"a late reader adds a GET": {[]flow{{to: 1, sizes: repeated(40, 9000), stall: 5 * time.Second}, {to: 1, sizes: []int{9000}}}, 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			inZones(t, func(_ *testing.T, z *zones) {
				z.makeBusy(0)
				for _, f := range c.flows {
					z.start(f)
				}
				z.want(c.puts, c.gets, 0)
			})
		})
	}
}

func TestBucketDelaysNothingAtLowTraffic(t *testing.T) {
	t.Parallel()
	inZones(t, func(t *testing.T, z *zones) {
		z.start(flow{to: 1, sizes: repeated(20, 200_000), every: testWindow})
		for sent := range int64(20) {
			time.Sleep(testWindow)
			if synctest.Wait(); z.bytesBy(RouteCrossZone)/200_000 != sent+1 {
				t.Errorf("message %d waits", sent)
			}
		}
		z.want(0, 0, 0)
	})
}

func TestBucketUploadsOverlapInOrder(t *testing.T) {
	t.Parallel()
	inZones(t, func(t *testing.T, z *zones) {
		z.onPut = func(n int64) bucketFault { return map[int64]bucketFault{1: bucketIsSlow, 3: bucketFails}[n] }
		z.start(flow{to: 1, sizes: repeated(3, paysAlone), every: testWindow})
		if time.Sleep(5 * testWindow); z.puts.Load() != 3 || z.gets.Load() != 0 {
			t.Errorf("%d PUTs and %d GETs during the first upload", z.puts.Load(), z.gets.Load())
		}
		z.want(3, 2, 0)
	})
}

func TestBucketThatRefusesUploadsIsTriedRarely(t *testing.T) {
	t.Parallel()
	for _, fault := range []bucketFault{bucketFails, bucketHangs} {
		inZones(t, func(_ *testing.T, z *zones) {
			z.onPut = func(n int64) bucketFault { return map[int64]bucketFault{1: fault, 2: fault}[n] }
			// The failures are forgiven after 10 and 20 seconds, so only the last two messages are relayed.
			z.start(flow{to: 1, sizes: repeated(8, paysAlone), every: 6 * time.Second})
			z.want(4, 2, 0)
		})
	}
}

func TestBucketIsDeclinedAfterAFailedDownload(t *testing.T) {
	t.Parallel()
	for fault, gets := range map[bucketFault]int64{bucketFails: 2, bucketHangs: 2, bucketTruncates: 2, bucketCorrupts: 1} {
		for _, fetch := range []bool{false, true} {
			inZones(t, func(_ *testing.T, z *zones) {
				z.onGet = always(fault)
				z.writers[0].uploader.account(maxCredit)
				z.start(flow{to: 1, fetch: fetch, sizes: []int{paysAlone}})
				z.want(1, gets, 1)
				z.onGet = always(bucketWorks)
				z.start(flow{to: 1, fetch: fetch, sizes: repeated(2, paysAlone), every: downloadPause * 3 / 4})
				z.want(2, gets+1, 1)
			})
		}
	}
}

func TestBucketNeedsNoMemoryToDeliver(t *testing.T) {
	t.Parallel()
	for writer, requests := range []int64{0, 1} { // a receiver streams the first message, and declines the others
		inZones(t, func(_ *testing.T, z *zones) {
			z.restart(writer, 0)
			z.start(flow{to: 1, sizes: repeated(3, paysAlone), every: 3 * testWindow})
			z.want(requests, requests, 0)
		})
	}
}

func TestBucketKeepsNothingForASlowReader(t *testing.T) {
	t.Parallel()
	inZones(t, func(t *testing.T, z *zones) {
		z.start(flow{to: 1, sizes: repeated(4, paysAlone), every: time.Second, stall: 20 * time.Second})
		if time.Sleep(10 * time.Second); z.writers[1].Stats().MemoryBytes > idleBytes {
			t.Errorf("the receiver holds %d bytes", z.writers[1].Stats().MemoryBytes)
		}
		z.want(3, 6, 0) // the fourth message found the first overdue
	})
}

func TestBucketStopsWhileExtraGetsCostMoreThanItSaves(t *testing.T) {
	t.Parallel()
	inZones(t, func(_ *testing.T, z *zones) {
		z.makeBusy(0)
		for range 30 {
			z.start(flow{to: 1, sizes: []int{10_000}, stall: 2 * keepTime})
		}
		z.want(1, 31, 0)
		z.start(flow{to: 1, sizes: []int{paysAlone}})
		z.want(1, 31, 0)
	})
}

func TestBucketWindowWaitsBrieflyForFetches(t *testing.T) {
	t.Parallel()
	for readTime, objects := range map[time.Duration]int64{testWindow / 10: 1, testWindow / 2: 2} {
		inZones(t, func(t *testing.T, z *zones) {
			c := linkClient(t, z.writers[1], z.writers[0])
			c.owner.Authenticated()
			go func() { _, _ = io.Copy(io.Discard, c.client) }()
			if synctest.Wait(); c.owner.AwaitWindow(t.Context(), paysAlone) {
				t.Error("a Fetch waits at low traffic")
			}
			z.makeBusy(0)
			z.start(flow{to: 1, sizes: []int{paysAlone}})
			waited := c.owner.AwaitWindow(t.Context(), paysAlone)
			time.Sleep(readTime)
			if err := c.owner.WriteResponse(testMessage(0, paysAlone), true); err != nil || !waited {
				t.Errorf("waited: %t, error: %v", waited, err)
			}
			z.want(objects, objects, 0)
		})
	}
}

func TestBucketIsBypassedByABlockedProducer(t *testing.T) {
	t.Parallel()
	inZones(t, func(t *testing.T, z *zones) {
		c, request := linkClient(t, z.writers[0], z.writers[1]), slices.Concat(testMessage(0, paysAlone)...)
		c.owner.Authenticated()
		for range 200 {
			go func() { _, _ = c.client.Write(request) }()
			_, _ = io.CopyN(io.Discard, c.owner, int64(len(request)))
			time.Sleep(80 * time.Millisecond)
			_, _ = c.owner.Write(linkFrame(0, 4))
			_, _ = io.CopyN(io.Discard, c.client, 8)
		}
		named := z.writers[0].Stats().Crossing
		if puts := z.puts.Load(); puts == 0 || puts > 10 || len(named) != 1 || !strings.Contains(named[0].Client, testClientID) || !strings.Contains(named[0].Next, "linger.ms") {
			t.Errorf("%d uploads, and the crossing clients are %v", puts, named)
		}
	})
}

func TestBucketIsNotUsedWithAWriterThatHasNoWindow(t *testing.T) {
	t.Parallel()
	inZones(t, func(_ *testing.T, z *zones) {
		z.writers[1] = linksIn("b", 8<<20)
		for i := range 4 {
			z.start(flow{from: i % 2, to: 1 - i%2, fetch: i < 2, sizes: []int{paysAlone}})
		}
		z.want(0, 0, 0)
	})
}

func TestCrossingClientsAreBounded(t *testing.T) {
	t.Parallel()
	inZones(t, func(t *testing.T, z *zones) {
		ls := z.writers[0]
		for second := range 15 {
			for i := range 20 {
				ls.crossing.add(crossingKey{fmt.Sprint(i), directSmall}, i<<20)
				ls.crossing.add(crossingKey{fmt.Sprint(second, i), directSmall}, crossingStep)
			}
			time.Sleep(time.Second)
		}
		if got := ls.Stats().Crossing; len(got) != maxListedClients || got[0].Client != "19" || len(ls.crossing.rows) > maxTracked {
			t.Errorf("listed %v of %d", got, len(ls.crossing.rows))
		}
		if time.Sleep(crossingPeriod); ls.Stats().Crossing != nil {
			t.Error("clients that have stopped are listed")
		}
	})
}

func TestUnfinishedAnonymousRequestsDoNotStopRelaying(t *testing.T) {
	t.Parallel()
	inZones(t, func(t *testing.T, z *zones) {
		z.restart(0, 16<<20)
		start := slices.Concat(testMessage(0, 60_000)...)[:idleBytes]
		for range 20 {
			c := linkClient(t, z.writers[0], z.writers[1])
			defer func() { _ = c.owner.Close() }()
			go func() { _, _ = c.client.Write(start) }()
		}
		synctest.Wait()
		if rows := z.writers[0].crossing.rows; len(rows) > 0 {
			t.Errorf("bytes that never arrived count as crossing zones: %v", rows)
		}
		z.start(flow{to: 1, sizes: []int{paysAlone}})
		z.want(1, 1, 0)
	})
}

func TestRequestsInAWindowOutlastTheOwnersOutput(t *testing.T) {
	t.Parallel()
	inZones(t, func(t *testing.T, z *zones) {
		z.makeBusy(0)
		c := z.start(flow{to: 1, sizes: repeated(4, paysAlone), every: testWindow / 10})
		time.Sleep(testWindow / 4)
		if err := EndOutput(c.owner); err != nil {
			t.Error(err)
		}
		z.want(1, 1, 0)
	})
}

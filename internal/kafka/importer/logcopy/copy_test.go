package logcopy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/strandline/strandline/internal/harness/effort"
)

func TestShapesOfPartitions(t *testing.T) {
	effort.Long(t)
	shapes := map[string]func(*fakeLog){
		"empty":       func(*fakeLog) {},
		"all-trimmed": func(l *fakeLog) { l.start, l.end = 1<<40, 1<<40 },
		"in-a-batch":  func(l *fakeLog) { l.put("a", "1", "b", "2", "c", "3"); l.start = 1 },
		"aborted":     func(l *fakeLog) { l.putAs(1, 0, "a", "1"); l.abort(1) },
		"large-batch": func(l *fakeLog) { l.put(slices.Repeat([]string{"a", "1"}, maxDigests+5)...) },
		"clean-all":   func(l *fakeLog) { l.put("a", "1", "a", ""); l.clean(true); l.keepLastOffset() },
		"clean-tail": func(l *fakeLog) {
			l.put("a", "1", "b", "2", "c", "3")
			l.put("b", "")
			l.clean(true)
			l.keepLastOffset()
		},
	}
	for release, versions := range map[string]map[kmsg.Key]int16{"2": kafka2, "4": kafka4} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.source.locked(func() { f.source.versions = versions })
			for name, build := range shapes {
				spec := f.createTopic(name, 1, strings.HasPrefix(name, "clean"))
				var want int
				f.edit(spec, func(l *fakeLog) { build(l); want = len(l.committed()) })
				c := f.start(spec)
				if got := f.finish(c, spec); got != int64(want) {
					t.Errorf("%s: verified %d records, want %d", name, got, want)
				}
				c.Remove(name)
				c.Add(spec)
				f.finish(c, spec)
				c.Close()
				f.wantCopy(spec)
			}
		})
	}
}

// flakyConn loses some responses, by closing the connection after a request.
type flakyConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c flakyConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if c.writes.Add(1)%83 == 0 {
		_ = c.Close()
	}
	return n, err
}

func changeRandomly(rng *rand.Rand, l *fakeLog, compacted bool) {
	switch n := rng.IntN(20); {
	case n < 2:
		l.abort(int64(n))
	case n < 6:
		l.commit(int64(n % 2))
	case n == 6:
		l.leader, l.epoch = rng.Int32N(3), l.epoch+1
	case n == 7 && compacted:
		l.clean(false)
	default:
		var pairs []string
		for range 1 + rng.IntN(8) {
			pairs = append(pairs, fmt.Sprint(rng.IntN(30)), strings.Repeat(fmt.Sprint(rng.Int()), rng.IntN(6)*5))
		}
		l.putAs(rng.Int64N(4)-2, int16(rng.IntN(5)|rng.IntN(2)*appendTimeBit), pairs...)
	}
}

func TestTwoImportersWithFaults(t *testing.T) {
	effort.Long(t)
	for seed := range uint64(2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			f, rng := newFixture(t), rand.New(rand.NewPCG(seed, 0))
			f.source.locked(func() { f.source.maxBytes = 8 << 10 })
			spec := f.createTopic("t", 6, seed%2 == 1)
			spec.DeleteRetention = 0
			var writes atomic.Int64
			flaky := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, address)
				return flakyConn{conn, &writes}, err
			})
			first, second := f.start(spec, flaky), f.start(spec, flaky)
			for range 50 {
				f.edit(spec, func(l *fakeLog) { changeRandomly(rng, l, spec.Compacted) })
				next := writes.Load() + 15
				f.await(second, spec, func(p Progress) bool { return p.Err == nil && writes.Load() >= next })
				if rng.IntN(12) == 0 {
					second.Close()
					second = f.start(spec, flaky)
				}
			}
			f.edit(spec, func(l *fakeLog) { l.commit(0); l.abort(1) })
			f.finish(first, spec)
			f.finish(second, spec)
			f.wantCopy(spec)
		})
	}
}

// requestCounter counts the requests of each kind.
type requestCounter [kmsg.MaxKey + 1]atomic.Int64

func (r *requestCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	r[key].Add(1)
}

func TestOnePartitionIsPipelinedWithinTheBudget(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const batchBytes, window = 32 << 10, 10
	f.tuning.memory = requestBytes + window*batchBytes
	f.source.locked(func() { f.source.maxBytes = 1 })
	spec, sent := f.createTopic("t", 1, false), new(requestCounter)
	f.edit(spec, func(l *fakeLog) {
		for range 4 * window {
			l.put("k", strings.Repeat("v", batchBytes-spanBytes))
		}
	})
	f.uploadsPaused.Store(true)
	c := f.start(spec, kgo.WithHooks(sent))
	p := f.await(c, spec, func(Progress) bool { return sent[kmsg.Produce].Load() >= window && len(c.target.memory.turn) == 1 })
	if n := sent[kmsg.Fetch].Load(); n != window || p.Left() != 4*window {
		t.Errorf("%d fetches and %d offsets left before the first upload", n, p.Left())
	}
	f.uploadsPaused.Store(false)
	if f.catchUp(c, spec); sent[kmsg.Produce].Load() != 4*window {
		t.Errorf("%d requests for %d batches", sent[kmsg.Produce].Load(), 4*window)
	}
}

func TestPartitionsShareRequests(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	f := newFixture(t)
	f.tuning = defaultTuning()
	spec, sent := f.createTopic("t", 300, false), new(requestCounter)
	f.edit(spec, func(l *fakeLog) { l.put("a", "1", "b", "2") })
	fewer := spec
	fewer.Partitions = 1
	c := f.start(fewer, kgo.WithHooks(sent))
	c.Add(spec)
	f.catchUp(c, spec)
	f.edit(spec, func(l *fakeLog) { l.start = 1 })
	if got := f.finish(c, spec); got != 300 || f.targetOffset(spec, 299, earliest) != 1 {
		t.Errorf("verified %d records, or kept a deleted one", got)
	}
	for _, key := range []kmsg.Key{kmsg.Metadata, kmsg.Produce, kmsg.DeleteRecords} {
		if n := sent[key].Load(); n >= 300 {
			t.Errorf("%d %s requests for 300 partitions", n, key.Name())
		}
	}
}

func TestFinishReadsOnlyTheSeamAndTheRest(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, true)
	spec.DeleteRetention = 0
	f.edit(spec, fill)
	first := f.catchUp(f.start(spec), spec)
	first.Close()
	spec.Checkpoint = first.Progress()[0].Checkpoint
	f.edit(spec, func(l *fakeLog) { l.putAs(1, 0, "a", "1"); l.commit(1); f.source.lowest = noOffset })
	c := f.start(spec)
	if _, err := c.Finish(t.Context(), "t", []int64{100}); !errors.Is(err, ErrSourceGrew) {
		t.Errorf("finishing at an old end returned %v", err)
	}
	verified := f.finish(c, spec)
	f.source.locked(func() {
		if verified != seamOffsets+1 || f.source.lowest != 100-seamOffsets {
			t.Errorf("verified %d records from offset %d", verified, f.source.lowest)
		}
	})
}

func TestOutagesAreReportedAndLeaveNoHole(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, false)
	c := f.start(spec)
	for _, fault := range []func(*kmsg.FetchResponse){
		func(r *kmsg.FetchResponse) { r.Topics = nil },
		func(r *kmsg.FetchResponse) { r.Topics[0].Partitions[0].RecordBatches = nil },
		func(r *kmsg.FetchResponse) { r.Topics[0].Partitions[0].ErrorCode = kerr.KafkaStorageError.Code },
	} {
		f.edit(spec, func(l *fakeLog) { fill(l); f.source.onFetch = fault })
		f.await(c, spec, func(p Progress) bool { return p.Retrying != nil })
		f.source.locked(func() { f.source.onFetch = nil })
		f.await(f.catchUp(c, spec), spec, func(p Progress) bool { return p.Retrying == nil })
	}
	// A new leader's high watermark can lag.
	f.edit(spec, func(l *fakeLog) { l.epoch, l.lag = 1, 5 })
	f.await(c, spec, func(Progress) bool { return c.listTopics()[0].listPartitions()[0].status().failures > 3 })
	f.edit(spec, func(l *fakeLog) { l.lag = 0 })
	f.finish(c, spec)
	f.wantCopy(spec)
}

func TestAQuotaIsNotACleanedTail(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, true)
	f.edit(spec, fill)
	f.source.locked(func() {
		f.source.onFetch = func(r *kmsg.FetchResponse) {
			if f.source.fetches <= 2*emptyResponses {
				r.ThrottleMillis, r.Topics[0].Partitions[0].RecordBatches = 1, nil
			}
		}
	})
	f.catchUp(f.start(spec), spec)
	f.wantCopy(spec)
}

func TestAnIdleTargetThatLosesRecordsIsRefilled(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.tuning.patience = hung
	spec := f.createTopic("t", 1, false)
	f.edit(spec, func(l *fakeLog) { fill(l); l.start = 10 })
	// Without topic IDs, a recreated topic looks like one that has lost its records.
	versions := kversion.V2_8_0()
	versions.SetMaxKeyVersion(kmsg.Metadata.Int16(), 9)
	c := f.catchUp(f.start(spec, kgo.MaxVersions(versions)), spec)
	f.source.locked(func() {
		must(f.target.Admin.DeleteTopic(t.Context(), "t"))
		f.createInTarget(spec)
	})
	f.await(c, spec, func(p Progress) bool { return p.Records == 180 })
	f.wantCopy(spec)
}

func TestTheLogStartIsFollowedUntilTheSwitch(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, true)
	spec.Purged = true
	f.edit(spec, fill)
	c := f.catchUp(f.start(spec), spec)
	for _, start := range []int64{50, 250} { // the second is past the target's end
		f.edit(spec, func(l *fakeLog) { fill(l); l.start = start })
		f.await(f.catchUp(c, spec), spec, func(Progress) bool { return f.targetOffset(spec, 0, earliest) == start })
	}
	f.wantCopy(spec)
	f.openForWriting(spec)
	f.edit(spec, func(l *fakeLog) { l.start = l.end })
	if f.wantStop(c, spec, ErrNotCopying, "partition 0"); f.targetOffset(spec, 0, earliest) != 250 {
		t.Error("records were deleted after the switch")
	}
}

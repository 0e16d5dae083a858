package logcopy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/effort"
)

func partsOf(r *kmsg.FetchResponse) (parts []*kmsg.FetchResponseTopicPartition) {
	for _, t := range r.Topics {
		for i := range t.Partitions {
			parts = append(parts, &t.Partitions[i])
		}
	}
	return parts
}

func withhold(parts []*kmsg.FetchResponseTopicPartition) {
	for _, p := range parts {
		p.RecordBatches = nil
	}
}

// adversary makes a source's responses legal but unhelpful. It plays its tricks in a seeded order,
// each several times in a row, with a few honest responses between them.
type adversary struct {
	rng    *rand.Rand
	source *fakeSource
	script []func(*kmsg.FetchResponse)
	rounds int // in which it has played every trick
}

func (a *adversary) tricks() []func(*kmsg.FetchResponse) {
	each := func(change func(*kmsg.FetchResponseTopicPartition)) func(*kmsg.FetchResponse) {
		return func(r *kmsg.FetchResponse) {
			for _, p := range partsOf(r) {
				change(p)
			}
		}
	}
	cut := func(limit int) func(*kmsg.FetchResponse) {
		return each(func(p *kmsg.FetchResponseTopicPartition) {
			p.RecordBatches = p.RecordBatches[:a.rng.IntN(1+min(limit, len(p.RecordBatches)))]
		})
	}
	nothing := cut(0)
	lastPartitionOnly := func(r *kmsg.FetchResponse) {
		parts := partsOf(r)
		withhold(parts[:len(parts)-1])
	}
	throttle := func(r *kmsg.FetchResponse) {
		nothing(r)
		r.ThrottleMillis = 1
	}
	throttleAndOmit := func(r *kmsg.FetchResponse) { r.ThrottleMillis, r.Topics = 1, nil }
	lag := each(func(p *kmsg.FetchResponseTopicPartition) {
		p.RecordBatches, p.LastStableOffset, p.HighWatermark = nil, p.LastStableOffset/2, p.HighWatermark/2
	})
	notReady := each(func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = kerr.OffsetNotAvailable.Code })
	elect := func(r *kmsg.FetchResponse) {
		l := a.source.topics["t"].logs[partsOf(r)[0].Partition]
		l.leader, l.epoch = a.rng.Int32N(3), l.epoch+1
	}
	return []func(*kmsg.FetchResponse){nothing, cut(attributesAt), cut(requestBytes), lastPartitionOnly, throttle, throttleAndOmit, lag, notReady, elect}
}

func (a *adversary) onFetch(r *kmsg.FetchResponse) {
	if len(a.script) == 0 {
		tricks := a.tricks()
		for _, i := range a.rng.Perm(len(tricks)) {
			for range 1 + a.rng.IntN(12) {
				a.script = append(a.script, tricks[i])
			}
			for range 8 {
				a.script = append(a.script, func(*kmsg.FetchResponse) {})
			}
		}
		a.script = append(a.script, func(*kmsg.FetchResponse) { a.rounds++ })
	}
	a.script[0](r)
	a.script = a.script[1:]
}

func TestAnAdversarialSourceLosesNoRecord(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	seeds := uint64(12)
	if !effort.Exhaustive() {
		seeds = 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			f, rng := newFixture(t), rand.New(rand.NewPCG(seed, 0))
			f.tuning.retry /= 5
			a := &adversary{rng: rand.New(rand.NewPCG(seed, 1)), source: f.source}
			spec := f.createTopic("t", 4, seed%3 != 1)
			f.source.locked(func() { f.source.onFetch, f.source.maxBytes = a.onFetch, 4<<10 })
			for rounds := 0; rounds < 2; f.source.locked(func() { rounds = a.rounds }) {
				f.edit(spec, func(l *fakeLog) {
					fill(l)
					for range 20 {
						changeRandomly(rng, l, spec.Compacted)
					}
					l.commit(0)
					l.abort(1)
				})
				c := f.catchUp(f.start(spec), spec)
				c.Close()
				spec.Checkpoint = c.Progress()[0].Checkpoint
				f.wantCopy(spec)
			}
			f.edit(spec, fill)
			f.finish(f.start(spec), spec)
			f.wantCopy(spec)
		})
	}
}

func TestASilentTailWaitsForEvidence(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 2, true)
	f.edit(spec, func(l *fakeLog) {
		fill(l)
		l.put("gone", "")
		l.clean(true)
	})
	c := f.start(spec)
	ctx, cancel := context.WithCancel(t.Context())
	finished := make(chan error, 1)
	go func() {
		_, err := c.Finish(ctx, spec.Name, f.ends(spec))
		finished <- err
	}()
	p := f.await(c, spec, func(p Progress) bool {
		return len(p.Waiting) == 2 && c.listTopics()[0].listPartitions()[1].status().failures > 1
	})
	cancel()
	if err := <-finished; !errors.Is(err, context.Canceled) || p.CaughtUp() || f.targetOffset(spec, 1, latest) != 100 {
		t.Errorf("Finish returned %v with the progress %+v", err, p)
	}
	if reason := p.Waiting[1]; !errors.Is(reason, ErrNoEvidence) || !strings.Contains(reason.Error(), "partition 1") {
		t.Errorf("the reason is %v", reason)
	}
	f.edit(spec, func(l *fakeLog) { l.put("unused", "") })
	f.finish(c, spec)
	f.wantCopy(spec)
}

func TestStarvedPartitionsAreFetchedAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 24, true)
	f.edit(spec, fill)
	f.source.locked(func() {
		f.source.onFetch = func(r *kmsg.FetchResponse) {
			if parts := partsOf(r); len(parts) > 1 {
				withhold(parts)
			}
		}
	})
	f.finish(f.start(spec), spec)
	f.wantCopy(spec)
}

func TestRecordsThatExpireDuringAFetchAreNoHole(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := f.createTopic("t", 1, false)
	f.edit(spec, fill)
	c := f.catchUp(f.start(spec), spec)
	f.edit(spec, func(l *fakeLog) {
		fill(l)
		f.source.onFetch = func(r *kmsg.FetchResponse) {
			l.start, f.source.onFetch = 150, nil
			*partsOf(r)[0] = l.read(l.start, turnBytes, true)
		}
	})
	f.wantStop(c, spec, ErrSourceChanged, "offsets 100 to 149")
}

package lag

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
)

const (
	// A sample that takes long delays the next, so that sampling takes at most a fifth of the time.
	sampleEvery, sampleTime, restFactor = 30 * time.Second, 2 * time.Minute, 4
	// These keep the history's record below 500 KiB.
	historyAge, historySeries = 30 * time.Minute, 200
	// maxSeries is how many consumers have metrics of their own.
	maxSeries = 1000
	// Other is the name under which the rest are summed.
	Other = "(other)"
)

// Monitor is safe for concurrent use.
type Monitor struct {
	broker  *broker.Broker
	groups  *groups.Coordinator
	latest  atomic.Pointer[Metrics]
	sampled time.Time // of the last sample that Run tried to store
}

// New starts nothing. Package stack calls it.
func New(b *broker.Broker, g *groups.Coordinator) *Monitor { return &Monitor{broker: b, groups: g} }

// Metrics is one sample. Cursors are summed by name, and have no Source.
type Metrics struct {
	Failed bool
	Series []Series
}

// Metrics makes no request. It returns nil unless this writer takes the deployment's samples.
func (m *Monitor) Metrics() *Metrics { return m.latest.Load() }

// Run takes samples until ctx ends, and returns nil.
func (m *Monitor) Run(ctx context.Context) error {
	poll := wakeup.Poll{
		Pause:   func(last wakeup.Outcome) time.Duration { return rest(last.Took) },
		AtOnce:  true,
		Logger:  m.broker.Options().Logger,
		Warning: "could not sample the lag of groups and cursors; retrying",
	}
	poll.Run(ctx, func(ctx context.Context) error {
		metrics, err := m.sample(ctx)
		m.latest.Store(metrics)
		return err
	})
	return nil
}

func rest(took time.Duration) time.Duration { return max(sampleEvery, restFactor*took) }

// sample uses the history as a lease: the writer that stored the last sample takes the next, unless it is late.
func (m *Monitor) sample(ctx context.Context) (*Metrics, error) {
	ctx, cancel := context.WithTimeout(ctx, sampleTime)
	defer cancel()
	failed, began := &Metrics{Failed: true}, time.Now()
	history, version, err := streamops.ReadLagHistory(ctx, m.broker.State())
	if err != nil {
		return failed, err
	}
	now, err := m.broker.Catalog().Now(ctx)
	if err != nil {
		return failed, err
	}
	history = slices.DeleteFunc(history, func(s streamops.LagSample) bool { return s.Time.After(now) || now.Sub(s.Time) >= historyAge })
	if n := len(history); n > 0 && !history[n-1].Time.Equal(m.sampled) && now.Before(history[n-1].Until) {
		return nil, nil
	}
	all, err := m.measure(ctx, access.Rights{}, groups.LagQuery{})
	if err != nil {
		return failed, err
	}
	change := catalog.StateChange{Key: streamops.LagHistoryKey, Expect: version, Delete: len(all) == 0}
	if !change.Delete {
		sample, took := sampleOf(all), time.Since(began)
		m.sampled, sample.Time, sample.Until = now, now.UTC(), now.Add(2*took+rest(took)*3/2).UTC()
		change.Value, _ = json.Marshal(append(history, sample)) // no field can fail to encode
	}
	if !change.Delete || version != 0 {
		if _, err := m.broker.State().UpdateState(ctx, change); errors.Is(err, catalog.ErrConflict) {
			m.sampled = time.Time{}
			return nil, nil
		} else if err != nil {
			return failed, err
		}
	}
	return &Metrics{Series: bounded(all)}, nil
}

func sampleOf(all []Series) streamops.LagSample {
	sample := streamops.LagSample{Series: map[string][2]int64{}}
	slices.SortFunc(all, worstFirst)
	for _, s := range all {
		switch sample.Total.Add(s.LagTotal); {
		case s.Records == 0 && s.Unknown == 0:
		case len(sample.Series) == historySeries:
			sample.Partial = true
		case s.Unknown > 0:
			sample.Series[s.hash()] = [2]int64{-1, -1}
		default:
			sample.Series[s.hash()] = [2]int64{s.Records, int64(s.Seconds)}
		}
	}
	return sample
}

// worstFirst compares whole minutes, so that healthy consumers keep their order and their series.
func worstFirst(a, b Series) int {
	return cmp.Or(cmp.Compare(int64(b.Seconds/60), int64(a.Seconds/60)), cmp.Compare(b.Unknown, a.Unknown),
		cmp.Compare(b.Kind, a.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Source, b.Source))
}

// bounded returns series with distinct, valid labels, whose sum is that of all.
func bounded(all []Series) (out []Series) {
	out = []Series{{Consumer: Consumer{Group, Other, Other}}, {Consumer: Consumer{Cursor, Other, ""}}}
	index, others := map[Consumer]int{out[0].Consumer: 0, out[1].Consumer: 1}, len(out)
	slices.SortFunc(all, worstFirst)
	for _, s := range all {
		other := &out[0]
		if s.Name = strings.ToValidUTF8(s.Name, "?"); s.Kind == Cursor {
			s.Source, other = "", &out[1]
		}
		if i, ok := index[s.Consumer]; ok {
			out[i].Add(s.LagTotal)
		} else if len(out) == others+maxSeries {
			other.Add(s.LagTotal)
		} else {
			index[s.Consumer] = len(out)
			out = append(out, s)
		}
	}
	return out
}

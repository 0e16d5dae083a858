package health

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/objstore"
)

const (
	// requestWindow spans several compactions, which come in bursts.
	requestWindow = time.Hour
	// A process reports after firstRequestReport, and then at growing intervals up to requestReportEvery.
	firstRequestReport = 5 * time.Second
	requestReportEvery = time.Minute
	// requestReportLife survives one failed report.
	requestReportLife = 2*requestReportEvery + 30*time.Second
	requestsKey       = statetable.Auditors + "requests"
)

// RequestMeter measures the bucket requests of one process. It is safe for concurrent use.
type RequestMeter struct {
	stores func() []*objstore.Store
	who    func() Requester
	began  time.Time

	mu      sync.Mutex
	samples []requestSample // oldest first
}

type requestSample struct {
	at     time.Time
	counts RequestRates
}

// NewRequestMeter starts to measure. It calls who for each measurement.
func NewRequestMeter(stores func() []*objstore.Store, who func() Requester) *RequestMeter {
	m := &RequestMeter{stores: stores, who: who, began: time.Now()}
	m.samples = []requestSample{m.sample()}
	return m
}

func (m *RequestMeter) sample() requestSample {
	s := requestSample{at: time.Now()}
	for _, store := range m.stores() {
		for op, account := range store.Account().Ops {
			*s.counts.of(op) += float64(account.Requests)
		}
	}
	return s
}

// Measure averages over at least the last hour. A younger process uses at least the second half of
// its life, so that the requests of its start soon stop counting.
func (m *RequestMeter) Measure() ProcessRequests {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.sample()
	window := min(requestWindow, now.at.Sub(m.began)/2)
	for len(m.samples) > 1 && now.at.Sub(m.samples[1].at) >= window {
		m.samples = m.samples[1:]
	}
	first, last := m.samples[0], m.samples[len(m.samples)-1]
	if now.at.Sub(last.at) > min(requestReportEvery, window)/2 {
		m.samples = append(m.samples, now)
	}
	p := ProcessRequests{Requester: m.who(), Seconds: now.at.Sub(first.at).Seconds()}
	if p.Seconds > 0 {
		p.PerSecond.add(now.counts, 1/p.Seconds)
		p.PerSecond.add(first.counts, -1/p.Seconds)
	}
	return p
}

// requestReport is one process's part of the record that all of them share.
type requestReport struct {
	ProcessRequests
	Time time.Time `json:"time"`
}

// Report stores the measurements in the catalog until ctx ends, and returns nil.
func (m *RequestMeter) Report(ctx context.Context, cat catalog.Catalog, log *slog.Logger) error {
	pause := func(wakeup.Outcome) time.Duration {
		return min(max(time.Since(m.began), firstRequestReport), requestReportEvery)
	}
	wakeup.Poll{Pause: pause}.Repeat(ctx, func() {
		if err := m.report(ctx, cat); err != nil { // other parts of the process report the outage
			log.Debug("cannot store the request rates for strandline du", "error", err)
		}
	})
	return nil
}

func (m *RequestMeter) report(ctx context.Context, cat catalog.Catalog) error {
	ctx, cancel := context.WithTimeout(ctx, workReportTime)
	defer cancel()
	own := m.Measure()
	now, err := cat.Now(ctx)
	if err != nil {
		return err
	}
	return statetable.Update(ctx, cat, requestsKey, func(stored *[]requestReport, _ bool) (bool, error) {
		*stored = withReport(*stored, own, now)
		return true, nil
	})
}

// withReport puts a process's report first, and drops its earlier one.
func withReport(reports []requestReport, p ProcessRequests, now time.Time) []requestReport {
	others := slices.DeleteFunc(recentReports(reports, now), func(r requestReport) bool { return r.Role == p.Role && r.Name == p.Name })
	return slices.Insert(others, 0, requestReport{p, now.UTC()})
}

func recentReports(reports []requestReport, now time.Time) []requestReport {
	return slices.DeleteFunc(reports, func(r requestReport) bool { return now.Sub(r.Time) > requestReportLife })
}

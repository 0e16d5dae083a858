package latency

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// sampleSpan is the period in which the calls of one sample begin.
	sampleSpan = time.Second
	// medianOf samples decide the latency, so two outliers do not change it.
	medianOf = 5
	// keptSamples leaves room for the samples whose calls are still in flight.
	keptSamples = 32
	// staleAfter is how long a sample describes the present.
	staleAfter = 30 * time.Second
	// minTimeout tells a call that timed out from one that was refused or cancelled.
	minTimeout = time.Second
	// hungAfter is the length of a silence that overrides earlier responses.
	hungAfter = 3 * time.Second
	// A request's body may take a second per transferRate bytes. A larger request is not measured.
	transferRate = 1 << 20
	// freeBytes take no noticeable time to send.
	freeBytes = 16 << 10
)

// Meter measures one kind of call. The zero value is ready, and it is safe for concurrent use.
type Meter struct {
	lastWasSlow atomic.Bool // lets Delay skip the lock

	mu          sync.Mutex
	samples     []*sample // oldest first
	inFlight    int
	respondedAt time.Time
	silentSince time.Time // calls have been in flight without any response since then
}

// sample summarises the calls that began within one sampleSpan.
type sample struct {
	began, ended time.Time
	sent         time.Time // of the latest call
	inFlight     int
	responded    bool
	fastest      time.Duration // of the calls with a response
	abandoned    time.Duration // the longest wait of those without one
}

// Call is a request in flight. The zero value measures nothing.
type Call struct {
	meter  *Meter
	sample *sample
	sent   time.Time // when the body has arrived, even over a slow network
}

// Begin precedes a request with a body of that size. The caller must call End once.
func (m *Meter) Begin(sizeBytes int) Call {
	if sizeBytes > transferRate {
		return Call{}
	}
	now := time.Now()
	sent := now.Add(time.Duration(max(sizeBytes-freeBytes, 0)) * time.Second / transferRate)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.inFlight == 0 {
		m.silentSince = sent
	}
	m.inFlight++
	s := m.sampleAt(now)
	s.inFlight++
	s.sent = sent
	return Call{m, s, sent}
}

func (m *Meter) sampleAt(now time.Time) *sample {
	if n := len(m.samples); n > 0 && now.Sub(m.samples[n-1].began) < sampleSpan {
		return m.samples[n-1]
	}
	if len(m.samples) == keptSamples {
		m.samples = slices.Delete(m.samples, 0, 1)
	}
	s := &sample{began: now}
	m.samples = append(m.samples, s)
	return s
}

// End records the call. Without a response, its duration is only a lower bound of the latency.
func (c Call) End(responded bool) {
	m, s := c.meter, c.sample
	if m == nil {
		return
	}
	now := time.Now()
	took := max(now.Sub(c.sent), 0)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.inFlight--
	s.inFlight--
	s.ended = now
	if !responded {
		s.abandoned = max(s.abandoned, took)
		return
	}
	m.respondedAt, m.silentSince = now, now
	m.lastWasSlow.Store(took >= minCatalogDelay)
	if !s.responded || took < s.fastest {
		s.responded, s.fastest = true, took
	}
}

// Recent returns the latency, or zero if no recent call shows it. It keeps growing while all calls hang.
func (m *Meter) Recent() time.Duration {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	ofResponses := m.median(now, func(s *sample) bool { return s.responded })
	// A lower bound is only informative if it exceeds what the responses show.
	recent := m.median(now, func(s *sample) bool { return s.responded || s.value(now) >= max(ofResponses, minTimeout) })
	if silence := now.Sub(m.silentSince); m.inFlight > 0 && silence >= hungAfter {
		return max(recent, silence)
	}
	return recent
}

// median covers the newest samples that count. Stale ones can lower it but not raise it, so that an
// idle process reports neither a single slow call nor an incident that is over.
func (m *Meter) median(now time.Time, counts func(*sample) bool) time.Duration {
	values := make([]time.Duration, 0, medianOf)
	for _, s := range slices.Backward(m.samples) {
		if len(values) == medianOf {
			break
		}
		if !counts(s) {
			continue
		}
		if !s.stale(now) {
			values = append(values, s.value(now))
		} else if len(values) > 0 {
			values = append(values, min(s.value(now), values[0]))
		}
	}
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[(len(values)-1)/2]
}

func (s *sample) stale(now time.Time) bool { return s.inFlight == 0 && now.Sub(s.ended) > staleAfter }

func (s *sample) value(now time.Time) time.Duration {
	if s.responded {
		return s.fastest
	}
	if s.inFlight > 0 {
		return max(s.abandoned, now.Sub(s.sent))
	}
	return s.abandoned
}

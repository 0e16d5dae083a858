package objcopy

import (
	"fmt"
	"sync"
	"time"
)

const (
	reportInterval = 2 * time.Second
	// objectWeight is the number of bytes that take about as long as one object's requests.
	objectWeight = 128 << 10
)

// Progress is the state of a copy. Objects that failed or disappeared count as finished.
type Progress struct {
	Objects      int64 `json:"objects"`
	TotalObjects int64 `json:"total_objects"`
	Bytes        int64 `json:"bytes"`
	TotalBytes   int64 `json:"total_bytes"`
	// Elapsed is the time since the copy began.
	Elapsed time.Duration `json:"-"`
}

// Left estimates the remaining time from the rate so far. It is 0 before any work has finished.
func (p Progress) Left() time.Duration {
	done, total := p.Bytes+p.Objects*objectWeight, p.TotalBytes+p.TotalObjects*objectWeight
	if done <= 0 || done >= total {
		return 0
	}
	return time.Duration(float64(p.Elapsed) * float64(total-done) / float64(done))
}

func (p Progress) String() string {
	const mib = 1 << 20
	return fmt.Sprintf("%d of %d objects, %.1f of %.1f MiB, about %s left",
		p.Objects, p.TotalObjects, float64(p.Bytes)/mib, float64(p.TotalBytes)/mib, p.Left().Round(time.Second))
}

// Meter reports progress at most every two seconds. A nil Meter does nothing.
type Meter struct {
	now    func() time.Time
	report func(Progress)

	mu              sync.Mutex
	progress        Progress
	began, reported time.Time
}

// NewMeter returns nil if report is nil. A nil now means time.Now.
func NewMeter(now func() time.Time, report func(Progress)) *Meter {
	if report == nil {
		return nil
	}
	if now == nil {
		now = time.Now
	}
	return &Meter{now: now, report: report}
}

// Start begins a new count towards the given totals.
func (m *Meter) Start(objects, bytes int64) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress = Progress{TotalObjects: objects, TotalBytes: bytes}
	m.began = m.now()
	m.reported = m.began
}

// Advance counts finished work. A Copier calls it for its copies.
func (m *Meter) Advance(objects, bytes int64) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.Objects += objects
	m.progress.Bytes += bytes
	now := m.now()
	if m.progress.TotalObjects == 0 || now.Sub(m.reported) < reportInterval {
		return
	}
	m.reported, m.progress.Elapsed = now, now.Sub(m.began)
	m.report(m.progress)
}

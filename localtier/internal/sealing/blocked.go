package sealing

import (
	"fmt"
	"sync"
	"time"
)

const (
	// reportAfter is how long a producer is blocked before it is reported.
	reportAfter = 3 * time.Second
	// ReportFor is how long a report outlasts its cause.
	ReportFor = time.Minute
	// blockedPause without a batch ends a period in which producers were blocked.
	blockedPause = time.Second
)

// blockedReport names a producer that has been blocked on a shard for some time.
type blockedReport struct {
	mu          sync.Mutex
	since, last time.Time // of the current period
	client      string
	mirrored    bool // the limit is the mirror's
	reportedAt  time.Time
}

// lasts records a blocked client, and reports whether it is worth a report.
func (b *blockedReport) lasts(client string, mirrored bool, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.last) > blockedPause {
		b.since = now
	}
	if b.last = now; now.Sub(b.since) < reportAfter {
		return false
	}
	b.client, b.mirrored, b.reportedAt = client, mirrored, now
	return true
}

// usesMirror ends a report that advises turning the mirror on.
func (b *blockedReport) usesMirror(yes bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if yes && !b.mirrored {
		b.client = ""
	}
}

func (b *blockedReport) report(now time.Time) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.client == "" || now.Sub(b.reportedAt) > ReportFor {
		return ""
	}
	return fmt.Sprintf("Kafka producer %s is limited by %s", b.client, blockedBy(b.mirrored))
}

// blockedBy returns the cause and its remedies.
func blockedBy(mirrored bool) string {
	const batches = "raise the client's batch.size and linger.ms; docs/reference/kafka.md lists the settings of each client"
	if mirrored {
		return "the mirror's capacity; use a faster database, raise --mirror-rate if it can take more, or " + batches
	}
	return "upload latency; turn mirroring on (strandline mirror enable), or " + batches
}

// BatchQueued follows a Kafka batch, or the end of its burst. client is topic.Batch.Blocked.
func (s *Sealer) BatchQueued(wait Wait, client string) {
	now, uploads := time.Now(), wait == ForUpload
	switch {
	case uploads && s.Window() <= ShortWindow:
		s.Want(s.WAL().State().Segment) // so that the seal can share the batch's fsync
	case client == "", !uploads && !s.opts.MirrorLimited(now):
		s.blocked.usesMirror(wait == ForMirror)
	case s.blocked.lasts(client, !uploads, now):
		s.opts.Budget.blockedWarning.Do(func() {
			s.Logger.Warn("a Kafka producer is blocked", "client", client, "limited_by", blockedBy(!uploads))
		})
	}
}

// Blocked describes a producer that has been blocked for some time, or returns "".
func (s *Sealer) Blocked() string { return s.blocked.report(time.Now()) }

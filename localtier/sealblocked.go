package localtier

import (
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/state/mirrortable"
)

const (
	// A producer is reported once it has been blocked for reportAfter, and until reportFor afterwards.
	reportAfter = 3 * time.Second
	reportFor   = time.Minute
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

// report is ShardStatus.Blocked.
func (b *blockedReport) report(now time.Time) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.client == "" || now.Sub(b.reportedAt) > reportFor {
		return ""
	}
	return fmt.Sprintf("Kafka producer %s is limited by %s", b.client, blockedBy(b.mirrored))
}

// blockedBy returns the cause and its remedies.
func blockedBy(mirrored bool) string {
	const batches = "raise the client's batch.size and linger.ms; docs/reference/kafka.md lists the settings of each client"
	if mirrored {
		return "--mirror-rate; raise that if the database can take more, or " + batches
	}
	return "upload latency; turn mirroring on (strandline mirror enable), or " + batches
}

func (s *shardLog) needsUpload(ack Ack) bool {
	return ack == AckShared || ack == AckMirrored && s.mirrorTable.Known() != mirrortable.Enabled
}

// writeDelay is how long a Kafka batch may wait to share its fsync, with the seal or with its client's next batches.
func (s *shardLog) writeDelay(q *request) time.Duration {
	switch {
	case !q.partition.Produced():
	case q.partition.Burst != nil && s.window() <= shortWindow:
		return DefaultSharedWindow / 2
	case s.needsUpload(q.Ack) && s.window() <= shortWindow:
		return maxGather
	case q.partition.More:
		return 2 * time.Millisecond
	}
	return 0
}

// batchQueued follows a Kafka batch, or the end of its burst. client is topic.Batch.Blocked.
func (s *shardLog) batchQueued(ack Ack, client string) {
	now, uploads := time.Now(), s.needsUpload(ack)
	switch {
	case uploads && s.window() <= shortWindow:
		s.wantSeal(s.wal.State().Segment) // so that the seal can share the batch's fsync
	case client == "" || !uploads && !s.limits.mirror.budget.limits(now):
		s.blocked.usesMirror(!uploads && ack == AckMirrored)
	case s.blocked.lasts(client, !uploads, now):
		s.limits.blockedWarning.Do(func() {
			s.log.Warn("a Kafka producer is blocked", "client", client, "limited_by", blockedBy(!uploads))
		})
	}
}

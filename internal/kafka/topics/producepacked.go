package topics

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/packing"
	"github.com/strandline/strandline/internal/kafka/stored/records"
)

const (
	compressionConfig = "compression.type"
	// upgradePoll is how often compressed batches look for an upgrade, and upgradeRetry how often after an error.
	upgradePoll  = time.Second
	upgradeRetry = 10 * time.Second
	// upgradePatience is how long batches wait for the first look. Afterwards they are stored as rows.
	upgradePatience = 2 * time.Second
)

// upgradeState is what a process knows about the deployment's upgrade.
type upgradeState struct {
	on     atomic.Bool
	advice sync.Once

	mu           sync.Mutex
	began, again time.Time     // of the last lookup, and the next
	done         chan struct{} // closed when that lookup has ended
	failed       bool
}

// kafkaWouldRecompress reports whether Kafka would compress a batch with the topic's codec. The batch
// could then count for much less than was sent.
func (o overrides) kafkaWouldRecompress(sent records.Codec) bool {
	switch o[compressionConfig] {
	case "", "producer", "uncompressed", sent.String():
		return false
	}
	return true
}

// keepsCompression reports whether a topic's batch may be stored as its producer compressed it.
func (s *Service) keepsCompression(ctx context.Context, configs overrides, codec records.Codec) bool {
	if c := configs[compressionConfig]; c != "" && c != "producer" && c != codec.String() {
		return false
	}
	p := &s.upgrade
	if p.on.Load() {
		return true
	}
	p.mu.Lock()
	if now := time.Now(); p.done == nil || wakeup.Closed(p.done) && now.After(p.again) {
		p.began, p.done = now, make(chan struct{})
		go s.lookForUpgrade(wakeup.Of(ctx).Start(context.WithoutCancel(ctx), "upgrade"))
	}
	done, wait, failed := p.done, upgradePatience-time.Since(p.began), p.failed
	if p.mu.Unlock(); wait > 0 && !failed {
		awaitDone(ctx, done, wait)
	}
	return p.on.Load()
}

func (s *Service) lookForUpgrade(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.broker.Delays().ForBoth(readTime))
	defer cancel()
	defer context.AfterFunc(s.running, cancel)()
	p, log, pause := &s.upgrade, s.broker.Options().Logger, upgradePoll
	stage, err := s.broker.Parts().Streams.UpgradeIfAllowed(ctx)
	switch {
	case err != nil:
		pause = upgradeRetry
		log.Warn("cannot keep the compression of Kafka batches yet; retrying", "error", err)
	case stage == packing.Needed:
		p.advice.Do(func() {
			log.Info("compressed Kafka batches are expanded; to keep their compression, run strandline upgrade")
		})
	default:
		p.on.Store(true)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.again, p.failed = time.Now().Add(pause), err != nil
	close(p.done)
}

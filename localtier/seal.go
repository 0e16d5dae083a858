package localtier

import (
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/objstore"
)

// forBuckets precedes withDefaults. Without compaction, small slots would stay.
func (c Config) forBuckets(stores objstore.Set, compacted bool) Config {
	billed := func(s *objstore.Store) bool { return !strings.HasPrefix(s.Name(), "file://") }
	directory := compacted && len(stores) > 0 && !slices.ContainsFunc(stores, billed)
	if directory {
		set(&c.PublishRate, sealing.DirectoryRate)
	}
	if c.SharedWindow == 0 && directory {
		c.pacing, c.SharedWindow = sealing.PaceDirectory, sealing.DirectoryWindow
	} else if c.SharedWindow == 0 {
		c.pacing = sealing.PaceBucket
	}
	return c
}

// writeDelay is how long a Kafka batch may wait to share its fsync, with the seal or with its client's next batches.
func (p *appendPipeline) writeDelay(q *request) time.Duration {
	switch {
	case !q.partition.Produced():
	case q.partition.Burst != nil && p.sealer.Window() <= sealing.ShortWindow:
		return DefaultSharedWindow / 2
	case p.durability.waitOf(q.Ack) == sealing.ForUpload && p.sealer.Window() <= sealing.ShortWindow:
		return sealing.MaxGather
	case q.partition.More:
		return 2 * time.Millisecond
	}
	return 0
}

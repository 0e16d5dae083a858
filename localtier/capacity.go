package localtier

import (
	"time"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// Capacity is what a writer has measured of its disk and its mirror, so that a server can divide it among callers.
type Capacity struct {
	// Sustained is the bytes of rows per second at which no shard is delayed or falls back. It is 0 without mirroring.
	Sustained float64
	// Speed is the bytes per second of a large commit. It is positive.
	Speed float64
	// RoundTrip is the time of a small fsync or commit, whichever is longer.
	RoundTrip time.Duration
	// Shared means that appends wait for the bucket by default.
	Shared bool
}

// Capacity makes no request.
func (w *Writer) Capacity() Capacity {
	mirror := w.limits.mirror.Capacity()
	c := Capacity{Speed: mirror.Speed, Shared: w.DefaultAck() == AckShared}
	if w.opts.mirror.Known() == mirrortable.Enabled {
		c.Sustained, c.RoundTrip = mirror.Sustained, mirror.RoundTrip
	}
	if shards := w.held(); len(shards) > 0 {
		disk := shards[0].wal.Metrics()
		c.RoundTrip = max(c.RoundTrip, disk.SyncTime/time.Duration(max(disk.Syncs, 1)))
	}
	return c
}

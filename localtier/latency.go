package localtier

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/objstore"
)

// writerLatency knows how long the catalog and the bucket take to respond to this writer.
type writerLatency struct {
	buckets  objstore.Set
	database catalog.Server
	calls    latency.Meter               // small, periodic catalog calls, which stand in for round trips otherwise
	upload   atomic.Pointer[timedUpload] // the latest of a segment
}

type timedUpload struct {
	began time.Time
	took  time.Duration
}

// noteUpload follows the successful upload of a segment.
func (l *writerLatency) noteUpload(began time.Time) {
	if l != nil {
		l.upload.Store(&timedUpload{began, max(time.Since(began), time.Microsecond)})
	}
}

func newWriterLatency(o Options) *writerLatency {
	return &writerLatency{buckets: o.Classes[string(o.Topology.Class)], database: o.Catalog.Server()}
}

// report makes no request.
func (l *writerLatency) report() latency.Report {
	r := latency.Report{Catalog: l.calls.Recent(), Bucket: l.buckets.First().Latency()}
	if l.database.Remote() {
		r.Catalog = l.database.Latency()
	}
	return r
}

// delays makes no request, and takes no lock while both dependencies are fast.
func (l *writerLatency) delays() latency.Delays {
	if l == nil { // a command that only opens directories
		return latency.Delays{}
	}
	d := latency.Delays{Catalog: l.calls.Delay(), Bucket: l.buckets.First().Delay()}
	if l.database.Remote() {
		d.Catalog = l.database.Delay()
	}
	return d
}

func (l topicLog) Delays() latency.Delays { return l.w.opts.latency.delays() }

func catalogResponded(err error) bool { return err == nil || errors.Is(err, catalog.ErrConflict) }

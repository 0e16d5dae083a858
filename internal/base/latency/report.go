package latency

import "time"

// These limits are several times what a dependency in the same region needs under load.
const (
	SlowCatalog = 200 * time.Millisecond
	SlowBucket  = time.Second
)

// Report is one process's recent latency per catalog round trip and per bucket request.
// Zero means that it is unknown.
type Report struct {
	Catalog time.Duration `json:"catalog_ns,omitempty"`
	Bucket  time.Duration `json:"bucket_ns,omitempty"`
}

// CatalogSlow reports whether the catalog needs an operator's attention.
func (r Report) CatalogSlow() bool { return r.Catalog >= SlowCatalog }

// BucketSlow reports whether the bucket needs an operator's attention.
func (r Report) BucketSlow() bool { return r.Bucket >= SlowBucket }

// Source is a dependency that measures its own latency. Latency makes no request.
type Source interface {
	Latency() time.Duration
}

// Meters measures reads and writes separately, so that fast reads do not hide slow writes.
type Meters struct{ Reads, Writes Meter }

// Recent returns the higher of the two latencies.
func (m *Meters) Recent() time.Duration { return max(m.Reads.Recent(), m.Writes.Recent()) }

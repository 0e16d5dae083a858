package streamops

// CacheSizes bounds a Manager's caches. Smaller caches cost more bucket requests.
type CacheSizes struct {
	// ExpiryBytes is for the chunk tables, seqs and timestamps that expiry has read.
	ExpiryBytes int64
	// LagBytes is for what measurements of lag have read.
	LagBytes int64
}

// The sizes that a new Manager has.
const (
	DefaultExpiryCacheBytes = 48 << 20
	DefaultLagCacheBytes    = 100 << 20
)

// The approximate memory of one cached element.
const (
	cachedChunkBytes = 256
	cachedRunBytes   = 16
	memoWeightBytes  = 100
)

// SizeCaches replaces the default sizes. Call it before the Manager is used.
func (m *Manager) SizeCaches(sizes CacheSizes) {
	listBytes := int(sizes.ExpiryBytes / 3)
	m.chunks.limit = listBytes / cachedChunkBytes
	m.runs.limit = listBytes / cachedRunBytes
	m.keptTimes.limit = listBytes / cachedRunBytes

	weight := int(sizes.LagBytes / 4 / memoWeightBytes)
	m.lag.runs.limit = weight
	m.lag.ends.limit = weight
	m.lag.starts.limit = weight
	m.lag.seen.limit = weight
	m.lag.arrivals.limit = weight // needs no share, because it has one entry per chain
}

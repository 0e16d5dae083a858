package latency

import (
	"slices"
	"time"
)

const (
	// Shorter delays than these fit into every time limit.
	minCatalogDelay = 100 * time.Millisecond
	minBucketDelay  = 500 * time.Millisecond
	// Limits stop growing at these, so that requests to an even slower dependency fail instead of piling up.
	maxCatalogDelay = 2 * time.Second
	maxBucketDelay  = 8 * time.Second

	// stepTrips allows for a few catalog calls, one of them on a new connection.
	stepTrips = 16
	// stepRequests allows for a few bucket requests in sequence.
	stepRequests = 4
)

// Delays is the one rule by which time limits grow with a slow dependency. Unlike a Report it rests
// only on responses, so an outage is noticed as soon as ever. The zero value extends nothing.
type Delays struct{ Catalog, Bucket time.Duration }

// Trips returns the extra time for so many round trips to the catalog.
func (d Delays) Trips(n int) time.Duration {
	if d.Catalog < minCatalogDelay {
		return 0
	}
	return time.Duration(n) * min(d.Catalog, maxCatalogDelay).Round(time.Millisecond)
}

// ForCatalog extends the limit of a step that needs the catalog.
func (d Delays) ForCatalog(limit time.Duration) time.Duration { return limit + d.Trips(stepTrips) }

// ForBucket extends the limit of a step that needs the bucket.
func (d Delays) ForBucket(limit time.Duration) time.Duration {
	if d.Bucket < minBucketDelay {
		return limit
	}
	return limit + stepRequests*min(d.Bucket, maxBucketDelay).Round(time.Millisecond)
}

// ForBoth extends the limit of a step that needs the catalog and the bucket.
func (d Delays) ForBoth(limit time.Duration) time.Duration { return d.ForBucket(d.ForCatalog(limit)) }

// Delayed is a dependency that knows its part of Delays. Delay makes no request.
type Delayed interface {
	Delay() time.Duration
}

// Delay returns how long responses take, or zero if they are fast. One fast response ends a delay,
// so the calls that have waited out a stall extend no limit afterwards.
func (m *Meter) Delay() time.Duration {
	if !m.lastWasSlow.Load() {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range slices.Backward(m.samples) {
		if s.responded {
			return min(s.fastest, m.median(time.Now(), func(s *sample) bool { return s.responded }))
		}
	}
	return 0
}

// Delay returns the longer of the two delays.
func (m *Meters) Delay() time.Duration { return max(m.Reads.Delay(), m.Writes.Delay()) }

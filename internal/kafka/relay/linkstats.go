package relay

import "sync/atomic"

// Route is the way that bytes take between an entry and an owner.
type Route int

const (
	RouteLocal    Route = iota // the entry is the owner
	RouteSameZone              // also if either writer has no zone
	RouteCrossZone
	RouteBucket
	routeCount
)

func (r Route) String() string {
	return [...]string{"local", "same-zone", "cross-zone", "bucket"}[r]
}

// Traffic is a number of bytes in each direction.
type Traffic struct{ Requests, Responses int64 }

// Stats are the counts of one writer since it started.
type Stats struct {
	// Bytes is indexed by Route. Only the entry counts a connection's bytes.
	Bytes [routeCount]Traffic
	// Uploads and Downloads count requests to the bucket, including those that failed.
	Uploads, Downloads             int64
	FailedUploads, FailedDownloads int64
	// MemoryBytes is in use now.
	MemoryBytes int64
	// Crossing has the clients that recently sent or received the most across zones, largest first.
	// It is empty unless this writer relays through the bucket.
	Crossing []CrossingClient
}

// CrossingClient is a client whose large messages do not go through the bucket.
type CrossingClient struct {
	// Client is the quoted client ID and its host.
	Client string
	// Reason and Next are phrases for operators: why it happens, and what to do.
	Reason, Next   string
	BytesPerSecond int64
}

type linkCounts struct {
	requests, responses            [routeCount]atomic.Int64
	uploads, downloads             atomic.Int64
	failedUploads, failedDownloads atomic.Int64
}

// Stats returns the current counts.
func (ls *Links) Stats() Stats {
	c := &ls.counts
	s := Stats{
		Uploads: c.uploads.Load(), FailedUploads: c.failedUploads.Load(),
		Downloads: c.downloads.Load(), FailedDownloads: c.failedDownloads.Load(),
		MemoryBytes: ls.memory.used.Load(), Crossing: ls.crossing.list(ls.uploader.wouldPay),
	}
	for r := range s.Bytes {
		s.Bytes[r] = Traffic{c.requests[r].Load(), c.responses[r].Load()}
	}
	return s
}

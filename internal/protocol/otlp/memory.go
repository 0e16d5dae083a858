package otlp

import (
	"errors"

	"github.com/strandline/strandline/internal/service/memlimit"
)

const (
	// MaxBodyBytes is the default limit of a request, after decompression. Senders' batches are far below it: a
	// Collector's receiver takes 20 MiB over HTTP and 4 MiB over gRPC unless told otherwise.
	MaxBodyBytes = 16 << 20
	// MaxRecords of a request.
	MaxRecords = 1 << 17
	// MaxRowsBytes of a request's rows: each repeats its record's resource and scope, so a
	// small request of many records under a large resource would fill a disk.
	MaxRowsBytes = 64 << 20
	// MaxMemory is what all requests under way may take, by what the survey says.
	MaxMemory = 512 << 20
	// elementBytes is about what a message takes decoded, beside its text.
	elementBytes = 256
)

var errBusy = errors.New("too many requests in flight")

// limits follow from the configured body size and memory.
type limits struct {
	body, rows int64 // of one request
	decoded    int64 // memory of one request
	pool       int64 // memory of all requests
}

func limitsOf(body, pool int64) limits {
	const rowsPerBody, decodedPerBody = MaxRowsBytes / MaxBodyBytes, 8
	return limits{body: body, rows: max(MaxRowsBytes, rowsPerBody*body), decoded: max(MaxMemory, decodedPerBody*body), pool: pool}
}

// calls limits concurrent gRPC calls, whose messages are buffered before they can be counted.
func (l limits) calls() int64 { return min(max(2*l.pool/l.body, 2), maxCalls) }

// share is what one request holds of the pool.
type share struct {
	limits
	all  *memlimit.Pool
	held int64
}

// grow takes more, or says that there is none.
func (s *share) grow(n int64) error {
	if n > s.decoded-s.held {
		return tooLarge("the request would take more than %d bytes decoded; send fewer records at once", s.decoded)
	}
	if !s.all.Grow(s.held, s.held+n) {
		return errBusy
	}
	s.held += n
	return nil
}

func (s *share) release() {
	s.all.Shrink(s.held, 0)
	s.held = 0
}

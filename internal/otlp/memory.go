package otlp

import (
	"errors"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
)

const (
	// MaxBodyBytes is the default limit of a request after decompression, as OTLP recommends.
	MaxBodyBytes = 64 << 20
	// MaxRecords of a request. The largest body has that many of 16 bytes.
	MaxRecords = 1 << 22
	// windowBytes of memory for rows are filled and appended at a time. The size is the same on
	// every writer, because deduplication needs a retry to be cut as its first attempt was.
	windowBytes = 16 << 20
	// maxDecodedBytes of a record, resource or scope fit the largest row in base64.
	maxDecodedBytes = MaxRecordBytes * 3 / 2
	// maxElements of a record, resource or scope bound the memory for decoding it.
	maxElements = 1 << 19
	// usualBodyBytes is above the batches of senders with default settings.
	usualBodyBytes = 16 << 20
	// MaxMemory is what all requests under way may take, by what the survey says.
	MaxMemory = 512 << 20
	// elementBytes is about what a message takes decoded, beside its text.
	elementBytes = 256
)

var errBusy = errors.New("too many requests in flight")

// limits follow from the configured body size and memory.
type limits struct {
	body    int64 // of one request
	decoded int64 // memory of one request
	pool    int64 // memory of all requests
}

func limitsOf(body, pool int64) limits {
	const decodedPerBody = 8
	return limits{body: body, decoded: max(MaxMemory, decodedPerBody*body), pool: pool}
}

// calls limits concurrent gRPC calls.
func (l limits) calls() int64 { return l.messages(min(l.body, usualBodyBytes)) }

// arrivals limits the calls whose message is arriving, because it is buffered before it can be counted.
func (l limits) arrivals() int64 { return l.messages(l.body) }

func (l limits) messages(size int64) int64 { return min(max(2*l.pool/size, 2), maxCalls) }

// share is what one request holds of the pool.
type share struct {
	limits
	all      *memlimit.Pool
	by       *access.Account
	held     int64
	received int64 // the size of the body
	reserved int64 // the part of held that is not for the body
}

// rowsLimit bounds a request's rows. Each repeats its record's resource and scope, so a small
// request of many records under a large resource would fill a disk.
func (s *share) rowsLimit() int64 { return max(64<<20, 4*s.body, 16*s.received) }

// reserve makes the share hold at least n bytes for decoding and appending.
func (s *share) reserve(n int64) error {
	const step = 32 << 10 // spares most records the pool's lock
	if n <= s.reserved {
		return nil
	}
	if err := s.grow(n + step - s.reserved); err != nil {
		return err
	}
	s.reserved = n + step
	return nil
}

// grow takes more, or says that there is none.
func (s *share) grow(n int64) error {
	if n > s.decoded-s.held {
		return tooLarge("the request would take more than %d bytes decoded; send fewer records at once", s.decoded)
	}
	if !s.all.Grow(s.by, s.held, s.held+n) {
		return errBusy
	}
	s.held += n
	return nil
}

func (s *share) release() {
	s.all.Shrink(s.by, s.held, 0)
	s.held, s.reserved = 0, 0
}

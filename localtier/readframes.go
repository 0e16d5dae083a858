package localtier

import (
	"context"
	"sync"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	// scratchAheadBytes keeps a read within the processor's cache, and wastes little when it stops.
	scratchAheadBytes = 64 << 10
	// maxScratchBytes is the largest buffer that is reused.
	maxScratchBytes = 2 << 20
)

// readScratch is the memory of a read whose caller keeps no rows.
type readScratch struct {
	bytes []byte
}

var readScratches = sync.Pool{New: func() any { return new(readScratch) }}

func takeScratch() *readScratch { return readScratches.Get().(*readScratch) }

func (s *readScratch) release() {
	if cap(s.bytes) <= maxScratchBytes {
		readScratches.Put(s)
	}
}

// buffer returns n bytes, which replace the previous ones. Without a scratch they are new.
func (s *readScratch) buffer(n int64) []byte {
	if s == nil {
		return make([]byte, n)
	}
	if int64(cap(s.bytes)) < n {
		s.bytes = make([]byte, n+n/8)
	}
	return s.bytes[:n]
}

func (l topicLog) ReadFrames(ctx context.Context, stream string, from, to segment.Seq, yield func(*segment.Frame) bool) error {
	s, err := l.w.route(ctx, stream)
	if err != nil {
		return err
	}
	s.fetched.Store(s.now().UnixNano())
	s.index.settle()
	r := s.reader(stream, from, to)
	r.yieldFrame, r.scratch = yield, takeScratch()
	defer r.scratch.release()
	return r.run(ctx, nil)
}

// fetchFloor returns the first segment that housekeeping leaves for Kafka consumers. They hold none
// between fetches, so otherwise each pass would send those that are slightly behind to the bucket.
func (s *shardLog) fetchFloor(sealed []wal.SealedSegment) segment.ID {
	recent := s.now().Add(-s.cfg.Housekeeping / 4)
	if s.fetched.Load() <= max(recent.UnixNano(), 0) {
		return wal.NoFloor
	}
	for i := range sealed {
		if sealed[i].SealedAt.After(recent) {
			return sealed[i].ID
		}
	}
	return wal.NoFloor
}

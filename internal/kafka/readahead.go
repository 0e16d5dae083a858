package kafka

import (
	"io"
	"sync"
)

const (
	aheadChunkBytes = 16 << 10
	// maxAheadBytes exceeds Linux's default socket buffers on both legs of a relayed connection.
	maxAheadBytes = 32 << 20
)

// readAhead passes reads on to a connection until fill takes that over. A drain can then receive what
// waits in the client's socket before its time ends, even if backpressure has stopped the reader.
type readAhead struct {
	source io.Reader

	mu      sync.Mutex
	changed sync.Cond
	direct  bool // Read is using the source
	filling bool
	stopped bool
	chunks  [][]byte
	unread  int64
	err     error // follows the chunks
}

func newReadAhead(source io.Reader) *readAhead {
	r := &readAhead{source: source}
	r.changed.L = &r.mu
	return r
}

func (r *readAhead) Read(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.changed.Broadcast()
	if !r.filling {
		r.direct = true
		defer func() { r.direct = false }()
		return r.readSource(b)
	}
	for r.unread == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.changed.Wait()
	}
	n := copy(b, r.chunks[0])
	r.unread -= int64(n)
	r.chunks[0] = r.chunks[0][n:]
	if len(r.chunks[0]) == 0 {
		r.chunks[0] = nil
		r.chunks = r.chunks[1:]
	}
	return n, nil
}

// readSource releases r.mu meanwhile.
func (r *readAhead) readSource(b []byte) (int, error) {
	r.mu.Unlock()
	defer r.mu.Lock()
	return r.source.Read(b)
}

// fill reads the source to its end, and returns after stop. Without memory, it stays one chunk ahead of Read.
func (r *readAhead) fill(memory *budget) {
	var held reservation
	defer held.release()
	hasSpace := func() bool {
		return r.unread <= held.bytes || r.unread < maxAheadBytes && held.tryGrow(memory, r.unread)
	}
	buffer := make([]byte, aheadChunkBytes)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.filling = true
	for !r.stopped {
		if r.direct || r.err != nil || !hasSpace() {
			r.changed.Wait()
			continue
		}
		n, err := r.readSource(buffer)
		r.push(buffer[:n])
		r.err = err
		r.changed.Broadcast()
	}
}

// push joins small reads, so that the number of chunks is bounded too.
func (r *readAhead) push(data []byte) {
	if len(data) == 0 {
		return
	}
	last := len(r.chunks) - 1
	if last < 0 || len(r.chunks[last])+len(data) > aheadChunkBytes {
		r.chunks = append(r.chunks, nil)
		last++
	}
	r.chunks[last] = append(r.chunks[last], data...)
	r.unread += int64(len(data))
}

// stop follows the last Read. The caller interrupts the source.
func (r *readAhead) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	r.changed.Broadcast()
}

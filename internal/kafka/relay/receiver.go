package relay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
)

// maxAheadBytes limits the memory of the frames that one connection has read ahead.
const maxAheadBytes = 1 << 20

var errEarlyFrame = errors.New("the other writer sent a relay frame before the client authenticated; report this as a bug")

// receiver turns one direction of a hop between zones back into the original bytes. It reads ahead
// of its own reader, so that downloads overlap and pointers are in time for the shared ones.
type receiver struct {
	links   *Links
	in      *frameReader
	reverse *sender
	counted hopCounts
	atEntry bool
	open    context.Context
	cancel  context.CancelFunc

	allowed atomic.Bool
	unread  atomic.Int64 // of the client's bytes that have arrived
	own     rangeReader  // only Read uses it

	mu      sync.Mutex
	changed sync.Cond
	queue   []*arrival
	held    int
	err     error // follows the queue
}

// arrival is a message, or several that came directly.
type arrival struct {
	io.Reader
	left     int
	streamed bool // it is read from the hop itself
	held     int
}

// newHop returns both directions of a connection between zones. Close the receiver and the connection.
func (ls *Links) newHop(conn net.Conn, p Peer, atEntry bool) (*sender, *receiver) {
	uncounted := hopCounts{new(atomic.Int64), new(atomic.Int64)}
	s := &sender{links: ls, conn: conn, peer: p, counted: uncounted, writing: make(turn, 1), client: crossingMeter{table: &ls.crossing}}
	r := &receiver{links: ls, in: ls.newFrameReader(conn), reverse: s, counted: uncounted, atEntry: atEntry, own: rangeReader{links: ls, payer: s}}
	if c := &ls.counts; atEntry {
		s.counted = hopCounts{&c.requests[RouteCrossZone], &c.requests[RouteBucket]}
		r.counted = hopCounts{&c.responses[RouteCrossZone], &c.responses[RouteBucket]}
	}
	r.changed.L = &r.mu
	r.open, r.cancel = context.WithCancel(context.Background())
	go r.run()
	return s, r
}

// allow invites the other writer to send pointers.
func (r *receiver) allow() {
	if r.reverse.peer.Pointers && !r.allowed.Swap(true) {
		r.reverse.invite()
	}
}

func (r *receiver) run() {
	var err error
	for err == nil {
		err = r.readFrame()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.err = err
	}
	r.changed.Broadcast()
}

func (r *receiver) readFrame() error {
	size, err := r.in.peekSize()
	switch {
	case err != nil:
		return err
	case size >= 0:
		n, _ := r.in.peekRun()
		return r.readDirect(n)
	case size < -pointerBytes:
		return errPrivateFrame
	}
	frame := make([]byte, sizeBytes-size)
	if _, err := io.ReadFull(r.in, frame); err != nil {
		return err
	}
	r.counted.crossed.Add(int64(len(frame)))
	if r.atEntry && frame[sizeBytes] == kindReceipt { // the owner sends none before the client has authenticated
		r.allow()
	}
	if !r.allowed.Load() {
		return errEarlyFrame
	}
	if frame[sizeBytes] == kindPointer {
		return r.readPointer(frame[sizeBytes:])
	}
	got, err := parseReceipt(frame[sizeBytes:])
	if err != nil {
		return err
	}
	return r.reverse.applyReceipt(got)
}

func (r *receiver) readDirect(n int) error {
	r.counted.crossed.Add(int64(n))
	// Small messages are buffered, so that the downloads of the pointers after them can start.
	afterPointer := r.unread.Load() > 0
	if !afterPointer || n > 2*idleBytes {
		return r.push(&arrival{Reader: r.in, left: n, streamed: true}, 0)
	}
	frames := make([]byte, n)
	if _, err := io.ReadFull(r.in, frames); err != nil {
		return err
	}
	r.unread.Add(int64(n))
	return r.push(&arrival{Reader: bytes.NewReader(frames), left: n}, queuedBytes+n)
}

func (r *receiver) readPointer(body []byte) error {
	p, err := parsePointer(body)
	if err != nil {
		return err
	}
	r.counted.bucket.Add(int64(p.length))
	r.unread.Add(int64(p.length))
	m := &storedMessage{pointer: p, to: r, shared: r.links.downloader.join(p.section, r.reverse)}
	return r.push(&arrival{Reader: m, left: p.length}, queuedBytes+len(body))
}

// push queues an arrival. If it cannot read further ahead, it waits until the queue is empty.
func (r *receiver) push(a *arrival, memory int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return r.err
	}
	r.queue = append(r.queue, a)
	r.changed.Broadcast()
	if !a.streamed && r.held < maxAheadBytes && r.links.memory.reserveDownload(memory) {
		a.held = memory
		r.held += memory
		return nil
	}
	for len(r.queue) > 0 {
		r.changed.Wait()
	}
	return r.err
}

// Read fails permanently after any error, a timeout included.
func (r *receiver) Read(b []byte) (int, error) {
	a, err := r.first()
	if err != nil {
		return 0, err
	}
	n, err := a.Read(b[:min(len(b), a.left)])
	a.left -= n
	if !a.streamed {
		r.unread.Add(-int64(n))
	}
	if a.left == 0 {
		r.pop()
		return n, nil
	}
	if err != nil {
		r.close(err)
	}
	return n, err
}

func (r *receiver) first() (*arrival, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.queue) == 0 {
		if r.err != nil {
			return nil, r.err
		}
		r.changed.Wait()
	}
	return r.queue[0], nil
}

func (r *receiver) pop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) == 0 { // closed meanwhile
		return
	}
	r.links.memory.release(r.queue[0].held)
	r.held -= r.queue[0].held
	r.queue[0] = nil
	r.queue = r.queue[1:]
	r.changed.Broadcast()
}

// close drops what was not read.
func (r *receiver) close(cause error) {
	r.cancel()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links.memory.release(r.held)
	r.queue = nil
	r.held = 0
	r.err = cause
	r.changed.Broadcast()
}

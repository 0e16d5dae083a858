package kafka

import (
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/relay"
)

// responseGrace is how long pending responses can keep a client with acks=0 unaware of a drain.
const responseGrace = 500 * time.Millisecond

var errReplaced = &closeError{closedAuth, errors.New("the user's password was set again; if a tool does that routinely, set --kafka-keep-sessions")}

// drain ends a session whose password was replaced, without losing records that the client has sent.
//
// The output ends after the pending responses that survive a revocation, which makes the client
// reconnect. The input ends when the client closes, or after a fixed time that it cannot extend. Of
// that input, only Produce requests with acks=0 run. The client retries the others for lack of a response.
type drain struct {
	input   *readAhead
	running sync.WaitGroup

	mu             sync.Mutex
	begun          bool
	pending        int           // responses that survive a revocation
	responded      chan struct{} // closed when the drain has begun and none is pending
	unacknowledged bool          // the client has used acks=0

	writing     sync.Mutex // held while a response is written
	outputEnded bool
}

// beginDrain does not block.
func (c *conn) beginDrain() {
	d := &c.drain
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.begun {
		return
	}
	d.begun, d.responded = true, make(chan struct{})
	if d.pending == 0 {
		close(d.responded)
	}
	c.note(errReplaced)
	c.stopWaiting()
	d.running.Go(func() {
		c.awaitPendingResponses()
		c.endOutput()
	})
	d.running.Go(func() {
		deadline := time.AfterFunc(relay.DrainTime(c.link.UsesBucket()), c.pipeline.endInput)
		defer deadline.Stop()
		d.input.fill(c.server.memory.arriving)
	})
}

// awaitPendingResponses stops early for a client that also uses acks=0, because such records would be
// lost if it were still sending them when the input ends.
func (c *conn) awaitPendingResponses() {
	for {
		select {
		case <-c.drain.responded:
			return
		case <-c.open.Done():
			return
		case <-time.After(responseGrace):
		}
		if c.drain.isUrgent() {
			return
		}
	}
}

func (c *conn) endOutput() {
	c.drain.writing.Lock()
	defer c.drain.writing.Unlock()
	c.drain.outputEnded = true
	_ = relay.EndOutput(c.stream) // the reader notices a broken connection
}

// admit reports whether a request that expects a response may run.
func (d *drain) admit(key kmsg.Key) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.begun {
		return false
	}
	if survivesRevocation(key) {
		d.pending++
	}
	return true
}

func (d *drain) admitProduce(acks int16) bool {
	if acks != 0 {
		return d.admit(kmsg.Produce)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unacknowledged = true
	return true
}

// noteResponse follows each response that survives a revocation.
func (d *drain) noteResponse() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pending--
	if d.begun && d.pending == 0 {
		close(d.responded)
	}
}

func (d *drain) hasBegun() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.begun
}

func (d *drain) isUrgent() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unacknowledged
}

// finish waits for a drain, and prevents a later one. The reader and the responder must have ended.
func (d *drain) finish() {
	d.mu.Lock()
	if d.begun && d.pending > 0 { // a malformed request gets no response
		close(d.responded)
	}
	d.begun = true
	d.mu.Unlock()
	d.input.stop()
	d.running.Wait()
}

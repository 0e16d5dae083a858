package relay

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

const (
	// A connection sends directly while it has maxUndelivered pointers without a receipt, or one
	// that is older than maxDeliveryTime. Pointers are too small for TCP to slow their sender down.
	maxUndelivered  = 2048
	maxDeliveryTime = 2 * time.Second
	// queuedBytes is the memory of a message in a queue, apart from its contents.
	queuedBytes = 256
)

// sender writes one direction of a hop between zones. One goroutine at a time gives it messages.
type sender struct {
	links   *Links
	conn    net.Conn
	peer    Peer
	counted hopCounts
	client  crossingMeter

	writing  turn // held for whole frames
	draining sync.WaitGroup

	// These are for the next receipt, which is about the other direction.
	delivered, gets atomic.Int64
	receiptDue      atomic.Bool
	invitationDue   atomic.Bool // the next message must not overtake it

	mu            sync.Mutex
	queue         []*message // messages stay here until they are written
	err           error      // of the first write from the queue that failed
	allowed       bool       // the first receipt has arrived
	declinedUntil time.Time
	undelivered   []sentPointer
}

// hopCounts are the counters of one direction.
type hopCounts struct{ crossed, bucket *atomic.Int64 }

type sentPointer struct {
	at time.Time
	// risk is charged if no receipt comes: the client sends or fetches the message again, and GETs go unreported.
	risk int
}

// choose returns why a Produce request or Fetch response must go directly.
func (s *sender) choose(length int) directReason {
	if reason := s.check(length); reason != notDirect {
		return reason
	}
	return s.links.uploader.offer(length)
}

// check is the part of choose that depends only on the message and its connection.
func (s *sender) check(length int) directReason {
	s.mu.Lock()
	defer s.mu.Unlock()
	overdue := len(s.undelivered) > 0 && time.Since(s.undelivered[0].at) > maxDeliveryTime
	switch {
	case length < minMessageBytes:
		return directSmall
	case length > maxMessageBytes:
		return directLarge
	case !s.allowed:
		return directNotAllowed
	case time.Now().Before(s.declinedUntil) || s.links.uploader.isDeclinedBy(s.peer):
		return directDeclined
	case overdue || len(s.undelivered)+len(s.queue) >= maxUndelivered:
		return directSlow
	}
	return notDirect
}

// relay queues a message for the bucket.
func (s *sender) relay(m *message) error {
	if !s.links.uploader.add(s, m) {
		m.reason = directNoMemory
	}
	return s.enqueue(m)
}

// enqueue returns the error of an earlier message.
func (s *sender) enqueue(m *message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = append(s.queue, m)
	if len(s.queue) == 1 {
		s.draining.Go(s.drain)
	}
	return s.err
}

func (s *sender) queued() []*message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queue
}

// drain continues after an error, to release the memory.
func (s *sender) drain() {
	undecided := func(m *message) bool { return m.decided != nil && !wakeup.Closed(m.decided) }
	for more := true; more; {
		if first := s.queued()[0]; undecided(first) {
			<-first.decided
		}
		ready := s.queued()
		if i := slices.IndexFunc(ready, undecided); i >= 0 {
			ready = ready[:i]
		}
		err := s.writeMessages(ready)
		if err != nil {
			s.chargeUndelivered()
		}
		s.mu.Lock()
		if s.err == nil {
			s.err = err
		}
		s.queue = append([]*message(nil), s.queue[len(ready):]...)
		more = len(s.queue) > 0
		s.mu.Unlock()
	}
}

func (s *sender) writeMessages(messages []*message) error {
	var parts net.Buffers
	var pointers []byte // adjacent ones share a TLS record
	length, held := 0, 0
	for _, m := range messages {
		length += m.length
		held += m.held
		if m.pointer != nil {
			s.expectReceipt(m.pointer)
			pointers = append(pointers, m.pointer.frame()...)
			continue
		}
		s.client.count(m.reason, m.length)
		parts = append(append(parts, pointers), m.parts...)
		pointers = nil
	}
	defer s.links.memory.release(held)
	s.takeTurn()
	defer s.writing.release()
	_ = s.conn.SetWriteDeadline(time.Now().Add(TransferTime(length)))
	return s.write(slices.DeleteFunc(append(parts, pointers), func(b []byte) bool { return len(b) == 0 }))
}

// write needs s.writing. After an error it closes this direction, because nothing may follow an
// incomplete frame. The other direction can still drain.
func (s *sender) write(parts net.Buffers) error {
	n, err := parts.WriteTo(s.conn)
	s.counted.crossed.Add(n)
	if err != nil {
		_ = closeWrite(socketOf(s.conn)) // the write's error is the cause
	}
	return err
}

// direct runs write after the queued messages, as the hop's only writer.
func (s *sender) direct(write func() error) error {
	if err := s.flush(); err != nil {
		return err
	}
	s.takeTurn()
	defer s.writing.release()
	err := write()
	if err != nil {
		_ = closeWrite(socketOf(s.conn)) // or a receipt would become part of the incomplete message
	}
	return err
}

func (s *sender) closeWrite() error {
	return s.direct(func() error { return closeWrite(s.conn) })
}

func (s *sender) flush() error {
	s.draining.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *sender) expectReceipt(p *pointer) {
	s.counted.bucket.Add(int64(p.length))
	risk := p.length
	if p.offset+sealedBytes(p.length) == p.runEnd {
		risk += downloadAttempts * getPrice
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.undelivered = append(s.undelivered, sentPointer{time.Now(), risk})
}

func (s *sender) applyReceipt(r receipt) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.delivered > len(s.undelivered) {
		return errPrivateFrame
	}
	s.allowed = true
	s.declinedUntil = time.Now().Add(r.decline)
	s.undelivered = s.undelivered[r.delivered:]
	s.links.uploader.applyReceipt(s.peer, r)
	return nil
}

// chargeUndelivered ends the accounts of a closed connection.
func (s *sender) chargeUndelivered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, p := range s.undelivered {
		s.links.uploader.account(-p.risk)
		s.undelivered[i].risk = 0
	}
}

// sendReceipt does not block. Its goroutine ends with the connection at the latest.
func (s *sender) sendReceipt() {
	if s.receiptDue.Swap(true) {
		return
	}
	go func() {
		s.writing.take()
		defer s.writing.release()
		s.writeDueReceipt()
	}()
}

// invite sends the first receipt, ahead of any later message. Otherwise it could arrive after the
// response to a login, and the client's first records would cross zones.
func (s *sender) invite() {
	s.sendReceipt()
	s.invitationDue.Store(true)
}

// takeTurn takes s.writing for messages.
func (s *sender) takeTurn() {
	s.writing.take()
	if s.invitationDue.Swap(false) {
		s.writeDueReceipt()
	}
}

// writeDueReceipt needs s.writing.
func (s *sender) writeDueReceipt() {
	if !s.receiptDue.Swap(false) {
		return
	}
	r := receipt{int(s.delivered.Swap(0)), int(s.gets.Swap(0)), s.links.downloader.declineFor()}
	_ = s.conn.SetWriteDeadline(time.Now().Add(TransferTime(0)))
	_ = s.write(net.Buffers{r.frame()}) // the next message fails too
}

// turn is a lock that is held during I/O. Waiting for a sync.Mutex would stop a test's virtual time.
type turn chan struct{}

func (t turn) take()    { t <- struct{}{} }
func (t turn) release() { <-t }

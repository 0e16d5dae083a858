package relay

import (
	"encoding/binary"
	"io"
	"net"
	"time"
)

// A request has a size, a key, a version, a correlation ID and the length of its client ID before that ID.
const (
	produceKey = 0
	clientIDAt = sizeBytes + 10
)

// parseProduce reads the start of a request. It cuts the client ID where head ends.
func parseProduce(head []byte) (clientID []byte, isProduce bool) {
	if len(head) < clientIDAt || binary.BigEndian.Uint16(head[sizeBytes:]) != produceKey {
		return nil, false
	}
	length := int(int16(binary.BigEndian.Uint16(head[clientIDAt-2:])))
	return head[clientIDAt:min(clientIDAt+max(length, 0), len(head))], true
}

// routeRequest passes on a request of n bytes over a hop between zones.
func (c *carrier) routeRequest(in *frameReader, n int) error {
	if _, err := in.Peek(min(n, clientIDAt)); err != nil {
		return err
	}
	c.waits.Request()
	reason := notDirect
	clientID, isProduce := parseProduce(in.buffered()[:min(n, in.Buffered())])
	if isProduce {
		reason = c.chooseForProduce(clientID, n)
	}
	toBucket := isProduce && reason == notDirect
	// A small request waits in the queue, so that the large ones after it can join the window.
	queued := len(c.sender.queued())
	joinsQueue := n <= idleBytes && 0 < queued && queued < maxUndelivered
	if !toBucket && !joinsQueue {
		return c.streamRequest(in, &message{reason: reason}, n)
	}
	m, err := in.readMessage(n)
	m.reason = reason
	switch {
	case err != nil:
		c.links.memory.release(m.held)
		return err
	case m.length < n:
		m.reason = directNoMemory
		return c.streamRequest(in, m, n)
	case toBucket:
		c.waits.relayed = true
		return c.sender.relay(m)
	}
	return c.sender.enqueue(m)
}

// chooseForProduce returns why a Produce request of n bytes must go directly.
func (c *carrier) chooseForProduce(clientID []byte, n int) directReason {
	host, _, _ := net.SplitHostPort(c.client.RemoteAddr().String())
	c.sender.client.name(string(clientID), host)
	if c.waits.produce(time.Now()) {
		return directBlocked
	}
	return c.sender.choose(n)
}

// streamRequest sends a request of n bytes directly, starting with the part that was read already.
func (c *carrier) streamRequest(in *frameReader, start *message, n int) error {
	defer c.links.memory.release(start.held)
	err := c.sender.direct(func() error {
		_ = c.owner.SetWriteDeadline(time.Time{}) // the owner's backpressure may last
		if err := c.sender.write(start.parts); err != nil {
			return err
		}
		return in.copyTo(countingWriter{c.owner, c.sender.counted.crossed}, n-start.length)
	})
	if err == nil { // anybody can announce a size
		c.sender.client.count(start.reason, n)
	}
	return err
}

// readMessage reads as much of n bytes as there is memory for. It reserves a chunk at a time, so
// that a client cannot take memory by announcing a request. The caller releases it, also after an error.
func (r *frameReader) readMessage(n int) (*message, error) {
	slow := time.AfterFunc(TransferTime(n), r.interrupt)
	defer slow.Stop()
	m := new(message)
	for m.length < n {
		size := min(n-m.length, chunkBytes)
		if !r.memory.reserve(size + queuedBytes) {
			break
		}
		part := make([]byte, size)
		m.parts = append(m.parts, part)
		m.length += size
		m.held += size + queuedBytes
		if _, err := io.ReadFull(r, part); err != nil {
			return m, err
		}
	}
	return m, nil
}

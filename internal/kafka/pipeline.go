package kafka

import (
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// pipeline lets the Produce requests that wait in a socket share one verification of their transaction.
// librdkafka sends a request for each partition, and their queries would otherwise run one after another.
// Only the reader uses it, except that a drain reads ahead and ends the input.
type pipeline struct {
	net.Conn              // the socket, below any TLS
	read     atomic.Int64 // bytes
	end      atomic.Int64 // the limit of read, or 0

	// session verified the transactional ID after so many bytes had arrived.
	session *topics.Session
	id      string
	arrived int64
}

func (p *pipeline) Read(b []byte) (int, error) {
	if end := p.end.Load(); end > 0 {
		left := end - p.read.Load()
		if left <= 0 {
			return 0, io.EOF
		}
		b = b[:min(int64(len(b)), left)]
	}
	n, err := p.Conn.Read(b)
	p.read.Add(int64(n))
	return n, err
}

// endInput limits Read to the bytes that have arrived. Something must have been read before.
func (p *pipeline) endInput() {
	end := p.read.Load() + p.unread()
	p.end.Store(end)
	if p.read.Load() >= end {
		_ = p.SetReadDeadline(time.Now()) // the read reports a closed socket
	}
}

// forProduce returns the session for the request that has just been read.
func (p *pipeline) forProduce(s *topics.Session, transactionalID string) *topics.Session {
	if p.id == transactionalID && p.read.Load() <= p.arrived {
		return s.ForProduceWith(p.session)
	}
	p.session, p.id, p.arrived = s.ForProduce(), transactionalID, p.read.Load()+p.unread()
	return p.session
}

func (p *pipeline) unread() int64 {
	if link, ok := p.Conn.(*relay.Link); ok {
		return link.Unread(unreadBytes)
	}
	return unreadBytes(p.Conn)
}

package transactions

import (
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// A request does not name its transaction, so a delayed one could open or end a later one (KAFKA-17754).
// But a client that stops waiting for a response also leaves the connection. So a request is refused if
// its producer may have used another connection since this one was accepted. A live client connects again.

// connections is what this process knows about those of a producer.
type connections struct {
	producer txn.Identity
	newest   uint64 // the serial of the newest that was admitted
	// log is set once an admitted request has been written. No other coordinator has served one since.
	log broker.Log

	// Connections with a serial above seenAt were accepted after the record had seenSerial.
	seenSerial, seenAt uint64
}

// admit reports whether a request of the ID's current producer cannot be a delayed one.
func (s *Session) admit(b *batch, p *txn.Producer) bool {
	used := &b.lane.entry(p.ID).connections
	if used.producer != p.Identity {
		*used = connections{producer: p.Identity}
	}
	if s.conn.serial < used.newest {
		return false
	}
	servedElsewhere := used.log != b.lane.loaded && p.State != txn.Empty
	if servedElsewhere && !s.connectedAfterChange(b.lane, p, used) {
		return false
	}
	used.newest = s.conn.serial
	b.admitted = append(b.admitted, used)
	return true
}

// connectedAfterChange reports whether the connection is newer than the last change of p. A client
// that connects again always passes, even if the catalog's clock has gone back.
func (s *Session) connectedAfterChange(l *lane, p *txn.Producer, used *connections) bool {
	if used.seenSerial != p.Serial {
		used.seenSerial, used.seenAt = p.Serial, s.connections.Load()
	}
	return s.conn.serial > used.seenAt || l.clock(s.conn.accepted).After(p.Updated)
}

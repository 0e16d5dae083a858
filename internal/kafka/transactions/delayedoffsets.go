package transactions

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// Delayed offsets would join a later transaction, and the group would skip or repeat records. The rule is
// that of admit, but the group's coordinator applies it, which sees none of the producer's other requests.

type senderKey struct{ id, group string }

// sender is the last request with which a producer has sent a group's offsets to this process.
type sender struct {
	txn.Identity
	number txn.Number
	log    broker.Log // of the group's shard
	serial uint64     // older connections are refused
	at     time.Time
}

// sawAll reports whether the producer's earlier offsets have arrived here. Otherwise it may have
// left a connection, to retry at another coordinator or to abort.
func (s sender) sawAll(p txn.Pending, log broker.Log) bool {
	if s.log != log {
		return false
	}
	return s.number == p.Number || s.number == p.Previous.Number
}

// admitOffsets returns ErrOldConnection for a request that may be a delayed one. The group's turn is held.
func (s *Session) admitOffsets(ctx context.Context, p txn.Pending, log broker.Log) error {
	s.used.Store(true)
	key := senderKey{p.ID, string(p.Group)}
	s.mu.Lock()
	last := s.senders[key]
	s.mu.Unlock()
	if last.Identity != p.Identity {
		last = sender{}
	}
	if s.conn.serial < last.serial {
		return ErrOldConnection
	}
	next := sender{p.Identity, p.Number, log, s.conn.serial, time.Now()}
	if !last.sawAll(p, log) {
		isNew, err := s.connectedAfterOffsets(ctx, p)
		if err != nil {
			return err
		}
		if !isNew { // a client that connects again passes, even if the catalog's clock has gone back
			next.serial = s.connections.Load() + 1
		}
	}
	s.rememberSender(key, next)
	if s.conn.serial < next.serial {
		return ErrOldConnection
	}
	return nil
}

// connectedAfterOffsets reports whether the connection is too new to carry the producer's earlier offsets.
func (s *Session) connectedAfterOffsets(ctx context.Context, p txn.Pending) (bool, error) {
	earlier := p.Previous.Ended
	if p.Topics != nil {
		earlier = p.Updated
	}
	if earlier.IsZero() {
		return true, nil
	}
	now, err := s.broker.Catalog().Now(ctx)
	return now.Sub(earlier) > time.Since(s.conn.accepted), err
}

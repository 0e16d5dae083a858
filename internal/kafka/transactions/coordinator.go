package transactions

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// The error kinds of the coordinator, in addition to those of package txn.
var (
	ErrNotCoordinator = errors.New("this writer does not coordinate the transactional ID; find its coordinator again")
	ErrID             = errors.New("invalid transactional ID")
	ErrIDForbidden    = topics.ErrTransactionalID
	ErrNoID           = errors.New("no such transactional ID")
	ErrTimeout        = errors.New("transaction.timeout.ms must be positive and at most one hour")
	ErrNotAttempted   = errors.New("the partition was not added, because another one was refused")
	ErrOldConnection  = topics.ErrOldConnection
	ErrTooLarge       = errors.New("the transaction has too many partitions, groups or offsets; abort it, and use smaller ones")
)

const (
	// IDRetention is how long an unused transactional ID is kept, as in Kafka.
	IDRetention = 7 * 24 * time.Hour

	// These keep a lane's head within catalog.MaxStateValue.
	maxOpen, maxOpenIDBytes = 1000, 128 << 10
)

// Coordinator serves the lanes of this process's shards. It is safe for concurrent use.
type Coordinator struct {
	broker *broker.Broker
	topics *topics.Service
	groups *groups.Coordinator

	lanes       [txn.Lanes]lane
	groupTurns  [256]turn // see store
	connections atomic.Uint64
	used        atomic.Bool // the deployment is known to have transactions
	enabled     atomic.Bool // see enable
	enabling    turn
	attempts    attempts
	stopped     atomic.Bool
	checked     [txn.Lanes]catalog.Session // see fenceAllLost

	reported    txn.Report                               // the last that was stored; only Run uses it
	unannounced map[segment.Shard]unannouncedTerm        // only Run uses it
	served      atomic.Pointer[map[txn.Number]time.Time] // see checkOutages

	mu         sync.Mutex
	bounds     map[boundKey]segment.Pos
	boundsRead time.Time
	senders    map[senderKey]sender
	fenced     map[txn.Cause]int64
}

// New returns a coordinator. Package stack calls it.
func New(b *broker.Broker, t *topics.Service, g *groups.Coordinator) *Coordinator {
	c := &Coordinator{broker: b, topics: t, groups: g, enabling: make(turn, 1), senders: map[senderKey]sender{}, fenced: map[txn.Cause]int64{}}
	c.unannounced = map[segment.Shard]unannouncedTerm{}
	c.served.Store(&map[txn.Number]time.Time{})
	for l := range txn.Lane(txn.Lanes) {
		c.lanes[l] = lane{id: l, turn: make(turn, 1), known: map[string]*knownID{}}
	}
	for i := range c.groupTurns {
		c.groupTurns[i] = make(turn, 1)
	}
	return c
}

// Connection is the age of a client's connection.
type Connection struct {
	serial   uint64
	accepted time.Time
}

// Accepted is for topics.Produce.
func (c Connection) Accepted() time.Time { return c.accepted }

// Connect must be called in the order in which connections are accepted.
func (c *Coordinator) Connect() Connection { return Connection{c.connections.Add(1), time.Now()} }

// Session is one request's view of the transactions.
type Session struct {
	*Coordinator
	caller *broker.Session
	conn   Connection
}

// For returns a session with the caller and epoch of a broker session. Only producers need a connection.
func (c *Coordinator) For(caller *broker.Session, conn Connection) *Session {
	return &Session{c, caller, conn}
}

// What the operations on transactions need.
var (
	toProduce  = broker.Need{Operation: acl.Write, Scopes: []string{access.Append}}
	toFind     = broker.Need{Operation: acl.Describe, Scopes: []string{access.Append, access.View}}
	toDescribe = broker.Need{Operation: acl.Describe, Scopes: []string{access.View, access.Append}}
)

// checkID checks a need for a transactional ID, and then the ID.
func (s *Session) checkID(id string, need broker.Need) (broker.Grant, error) {
	grant, err := s.caller.Grant(need)
	if errors.Is(err, broker.ErrRulesUnknown) {
		return grant, err
	}
	if err != nil {
		return grant, fmt.Errorf("%w: %w", ErrIDForbidden, err)
	}
	if err := grant.CheckAs(ErrIDForbidden, broker.OnTransactionalID(id)); err != nil {
		return grant, err
	}
	if id == "" || len(id) > txn.MaxID || !utf8.ValidString(id) {
		return grant, fmt.Errorf("%w: use 1 to %d bytes of UTF-8", ErrID, txn.MaxID)
	}
	return grant, nil
}

// chainOf spreads the lanes evenly over the shards.
func (c *Coordinator) chainOf(l txn.Lane) segment.Chain {
	e := c.broker.As(broker.Caller{})
	return segment.Chain{Epoch: e.Epoch(), Shard: l.Shard(e.Shards())}
}

// ShardOf returns the shard whose owner coordinates a transactional ID.
func ShardOf(id string, shards uint32) segment.Shard {
	return txn.LaneOf(id).Shard(shards)
}

// coordinates returns the log of the lane's shard, if this process serves it.
func (c *Coordinator) coordinates(ctx context.Context, l txn.Lane) (log broker.Log, err error) {
	if log = c.broker.LogOf(c.chainOf(l)); !log.Exists() {
		err = ErrNotCoordinator
	} else if _, _, err = log.Span(ctx); chainread.Moved(err) || chainread.LogStopped(err) {
		err = ErrNotCoordinator
	}
	return log, err
}

// FindCoordinator returns the listener that serves a transactional ID. InitProducer reports an invalid one.
func (s *Session) FindCoordinator(ctx context.Context, id string) (topic.Endpoint, error) {
	if _, err := s.checkID(id, toFind); err != nil && !errors.Is(err, ErrID) {
		return topic.Endpoint{}, err
	}
	// Every handover leaves the lane without a coordinator for a moment, and franz-go fails its
	// transaction if it is told so. This writer returns ErrNotCoordinator instead, which clients retry.
	return s.topics.LeaderOrSelf(ctx, s.chainOf(txn.LaneOf(id)))
}

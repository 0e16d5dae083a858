package txn

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// The error kinds of transactions. After each of them, nothing was stored.
var (
	ErrFenced     = errors.New("a newer producer has this transactional ID, or the transaction timed out")
	ErrProducerID = errors.New("the transactional ID does not have this producer ID; initialise the producer again")
	ErrState      = errors.New("the request does not fit the state of the transaction")
	ErrNotOpen    = errors.New("no such open transaction")
	ErrUnreadable = errors.New("a record of transactions is unreadable")
)

const (
	// MaxID keeps the key of a transactional ID within catalog.MaxStateKey.
	MaxID = 512
	// largePage is for listing records that may have a mebibyte each.
	largePage = 200
)

// State is that of a transactional ID, by Kafka's name.
type State string

// Kafka's other states lie between its two phases.
const (
	Empty          State = "Empty"
	Ongoing        State = "Ongoing"
	CompleteCommit State = "CompleteCommit"
	CompleteAbort  State = "CompleteAbort"
)

// Identity is what a producer sends with each request.
type Identity struct {
	ID         string `json:"id"`
	ProducerID int64  `json:"producer_id"`
	Epoch      int16  `json:"epoch"`
}

// Topic is the partitions of one topic in a transaction.
type Topic struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	// After has, for each partition, a position that precedes all rows of the transaction.
	After map[int32]segment.Pos `json:"after"`
}

// Producer is the record of a transactional ID.
type Producer struct {
	Identity
	// Previous may still ask for the current epoch: it has requested it, or its transaction timed out.
	Previous *Identity     `json:"previous,omitempty"`
	Timeout  time.Duration `json:"timeout"`
	State    State         `json:"state"`
	// Retired is the producer ID that last used up its epochs.
	Retired int64 `json:"retired,omitempty"`
	// FencedFor is why the epoch was last raised. It is cleared when a producer gets an epoch.
	FencedFor Cause `json:"fenced_for,omitempty"`
	// Number and Started are those of the latest transaction.
	Number  Number    `json:"number,omitempty"`
	Started time.Time `json:"started,omitzero"`
	// Reused means that it is not the ID's first.
	Reused bool `json:"reused,omitempty"`
	// LogEpoch is the epoch of the log in which it began. Earlier ones have none of its rows.
	LogEpoch segment.Epoch `json:"log_epoch,omitempty"`
	// Topics and Groups are empty unless the state is Ongoing.
	Topics []Topic  `json:"topics,omitempty"`
	Groups [][]byte `json:"groups,omitempty"`
	// GroupRepeated means that the open transaction has added a group again, to send further offsets.
	GroupRepeated bool `json:"group_repeated,omitempty"`
	// GroupUses covers the epoch's latest MaxGroups groups.
	GroupUses []GroupUse `json:"group_uses,omitempty"`
	// Consumes means that a transaction of this ID has had a group.
	Consumes bool `json:"consumes,omitempty"`
	// Session is the one in which the producer last changed the record.
	Session catalog.Session `json:"session,omitempty"`
	// Serial and Updated are those of the Update that stored the record.
	Serial  uint64    `json:"serial"`
	Updated time.Time `json:"updated"`

	// MayLackPartitions means that the transaction can have rows in any partition. Only LocateOpen sets it.
	MayLackPartitions bool `json:"-"`
}

// ProducerKey returns the key of a transactional ID's record.
func ProducerKey(id string) string {
	return LaneOf(id).key(ProducerKeys) + "/" + hex.EncodeToString([]byte(id))
}

// Exists reports false for the zero value, which stands for an unknown ID.
func (p Producer) Exists() bool { return p.State != "" }

// Check returns ErrProducerID, ErrFenced or ErrLost unless the sender is the ID's current producer.
func (p Producer) Check(sender Identity) error {
	switch {
	case p.FencedFor.Loses():
		return fmt.Errorf("transactional ID %q: %s: %w", sender.ID, Causes()[p.FencedFor], ErrLost)
	case !p.Exists() || p.ProducerID != sender.ProducerID:
		return fmt.Errorf("transactional ID %.200q: %w", sender.ID, ErrProducerID)
	case p.Epoch != sender.Epoch, p.Epoch == math.MaxInt16:
		return fmt.Errorf("transactional ID %q: %w", sender.ID, ErrFenced)
	}
	return nil
}

// Includes reports whether the open transaction has a partition, and a position before its rows there.
func (p Producer) Includes(topicID string, partition int32) (after segment.Pos, ok bool) {
	for _, t := range p.Topics {
		if t.ID == topicID {
			after, ok = t.After[partition]
			break
		}
	}
	return after, ok
}

// MayInclude is Includes for a search of rows. The position is zero for a partition that a failover may have lost.
func (p Producer) MayInclude(topicID string, partition int32) (after segment.Pos, ok bool) {
	after, ok = p.Includes(topicID, partition)
	return after, ok || p.MayLackPartitions
}

// Partitions counts those of the open transaction.
func (p Producer) Partitions() (n int) {
	for _, t := range p.Topics {
		n += len(t.After)
	}
	return n
}

// ReadProducers returns the records that exist, by transactional ID, with one query.
func ReadProducers(ctx context.Context, state catalog.StateStore, ids ...string) (map[string]Producer, error) {
	var keys []string
	for _, id := range ids {
		if len(id) <= MaxID {
			keys = append(keys, ProducerKey(id))
		}
	}
	found, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return nil, err
	}
	out := make(map[string]Producer, len(found))
	for _, r := range found {
		p, err := decode[Producer](r)
		if err != nil {
			return nil, err
		}
		out[p.ID] = p
	}
	return out, nil
}

// ReadOpen returns the records of those transactions that are still open, in order, with one query.
func ReadOpen(ctx context.Context, state catalog.StateStore, running []Running) (open []Producer, _ error) {
	ids := make([]string, len(running))
	for i, r := range running {
		ids[i] = r.ID
	}
	found, err := ReadProducers(ctx, state, ids...)
	for _, r := range running {
		if p := found[r.ID]; p.State == Ongoing && p.Number == r.Number {
			open = append(open, p)
		}
	}
	return open, err
}

// EachOpen is ReadOpen for any number of transactions, a page at a time.
func EachOpen(ctx context.Context, state catalog.StateStore, running []Running, visit func(Producer) error) error {
	for page := range slices.Chunk(running, largePage) {
		open, err := ReadOpen(ctx, state, page)
		if err != nil {
			return err
		}
		for _, p := range open {
			if err := visit(p); err != nil {
				return err
			}
		}
	}
	return nil
}

// EachProducer visits the transactional IDs of a lane, in order.
func EachProducer(ctx context.Context, state catalog.StateStore, l Lane, visit func(Producer) error) error {
	return each(ctx, state, l.key(ProducerKeys), "", largePage, visit)
}

// ConfirmRefusal returns refusal, which may be nil or rest on a read of the ID's record, or else a retriable error.
// A fencing is fatal, so it must not rest on a change that a lossless failover can still undo.
func ConfirmRefusal(ctx context.Context, cat catalog.Catalog, sender Identity, refusal error) error {
	if !errors.Is(refusal, ErrFenced) && !errors.Is(refusal, ErrProducerID) {
		return refusal
	}
	return cmp.Or(confirmFenced(ctx, cat, sender), refusal)
}

func confirmFenced(ctx context.Context, cat catalog.Catalog, sender Identity) error {
	session, err := cat.Session(ctx)
	if err != nil {
		return err
	}
	ctx = catalog.Within(ctx, session)
	found, err := ReadProducers(ctx, cat, sender.ID)
	p := found[sender.ID]
	if err != nil || !p.Exists() {
		return err
	}
	if p.Check(sender) == nil {
		return fmt.Errorf("%w: transactional ID %q changed during the request; retry", catalog.ErrUnavailable, sender.ID)
	}
	return statetable.Confirm(ctx, cat)
}

package txn

import (
	"context"
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

const (
	// OffsetKeys replaces topic.CommitKeys in the copies that groups with transactions keep for cuts.
	OffsetKeys = CutKeys + "offsets/"
	// DormantKeys replaces OffsetKeys in the copies that earlier cuts have. A copy under OffsetKeys overrides
	// a dormant one. They sort before HeadKeys, so that a listing can skip them.
	DormantKeys = CutKeys + "dormant/"
	pendingKeys = statetable.Transactions + "pending/"
)

// OffsetKey returns the key of the copy of a group's record of offsets.
func OffsetKey(commitKey string) string {
	return OffsetKeys + strings.TrimPrefix(commitKey, topic.CommitKeys)
}

// DormantKey returns the key that the journal moves that copy to. Whoever deletes offsets must delete it too.
func DormantKey(commitKey string) string {
	return DormantKeys + strings.TrimPrefix(commitKey, topic.CommitKeys)
}

// Pending is the offsets of one group in an open transaction. The lane creates and deletes the record,
// and the group's coordinator replaces it conditionally, so it never outlives the transaction.
type Pending struct {
	Identity
	Number Number `json:"number"`
	Group  []byte `json:"group"`
	// Topics is by name, and nil until the producer has sent offsets.
	Topics   map[string]topic.Commits `json:"topics"`
	Previous GroupUse                 `json:"previous,omitzero"`

	Version int64     `json:"-"`
	Updated time.Time `json:"-"`
}

func pendingPrefix(group []byte) string { return pendingKeys + hex.EncodeToString(group) + "/" }

// PendingKey returns the key of a producer's Pending.
func PendingKey(group []byte, producerID int64) string {
	return pendingPrefix(group) + "@" + strconv.FormatInt(producerID, 16)
}

// PendingKeys returns a key for each group of the open transaction.
func (p Producer) PendingKeys() (keys []string) {
	for _, group := range p.Groups {
		keys = append(keys, PendingKey(group, p.ProducerID))
	}
	return keys
}

// Put returns the change that stores p if the stored record has p.Version.
func (p Pending) Put() catalog.StateChange {
	return put(PendingKey(p.Group, p.ProducerID), p, p.Version)
}

// ReadPending returns the records that exist, by key, with one query.
func ReadPending(ctx context.Context, state catalog.StateStore, keys ...string) (map[string]Pending, error) {
	found, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return nil, err
	}
	out := map[string]Pending{}
	for key, r := range found {
		if out[key], err = decodePending(r); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// PendingOf returns a group's offsets in all open transactions.
func PendingOf(ctx context.Context, state catalog.StateStore, group string) ([]Pending, error) {
	found, err := catalog.AllState(ctx, state, pendingPrefix([]byte(group)))
	out := make([]Pending, len(found))
	for i := 0; err == nil && i < len(found); i++ {
		out[i], err = decodePending(found[i])
	}
	return out, err
}

func decodePending(r catalog.StateRecord) (Pending, error) {
	p, err := decode[Pending](r)
	p.Version, p.Updated = r.Version, r.Updated
	return p, err
}

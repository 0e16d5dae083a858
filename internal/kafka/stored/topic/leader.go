package topic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// A writer with a listener stores its address under each shard that it owns, with the term. The
// record counts only while that term has the lease, so it needs no heartbeat and no cleanup.

const leaderPrefix = statetable.Kafka + "leaders/"

// Endpoint is a writer's Kafka listener.
type Endpoint struct {
	ID   int32
	Host string
	Port int32
	Rack string // the writer's zone, if it has one
	// External is the HOST:PORT of the writer's external listener, if it has one.
	External string
}

// FromOutside returns the same broker at the address of its external listener.
func (e Endpoint) FromOutside() (_ Endpoint, ok bool) {
	at, ok := EndpointAt(e.External)
	e.Host, e.Port = at.Host, at.Port
	return e, ok
}

// EndpointAt derives the broker ID from the address, so it survives restarts and rebuilds. IDs stay
// below 2^24: librdkafka reads the cluster ID up to a zero byte, which the controller's ID must supply.
func EndpointAt(address string) (_ Endpoint, ok bool) {
	host, portText, err := net.SplitHostPort(address)
	port, portErr := strconv.ParseUint(portText, 10, 16)
	if err != nil || portErr != nil || host == "" || port == 0 {
		return Endpoint{}, false
	}
	return Endpoint{ID: int32(xxhash.Sum64String(address) >> 40), Host: host, Port: int32(port)}, true
}

type leaderRecord struct {
	Epoch segment.Epoch `json:"epoch"`
	Term  segment.Term  `json:"term"`
	Leader
}

// Leader is what a writer announces about itself.
type Leader struct {
	Address        string `json:"address"`
	External       string `json:"external,omitempty"`
	Zone           string `json:"zone,omitempty"`
	PartitionLimit int    `json:"partition_limit,omitempty"`
}

func leaderKey(shard segment.Shard) string { return fmt.Sprintf("%s%d", leaderPrefix, shard) }

// Announce stores the listener of a chain's owner, unless a successor has stored its own.
func Announce(ctx context.Context, state catalog.StateStore, c segment.Chain, term segment.Term, l Leader) error {
	key := leaderKey(c.Shard)
	stored, err := state.GetState(ctx, key)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	var was leaderRecord
	if json.Unmarshal(stored.Value, &was) == nil && cmp.Or(cmp.Compare(was.Epoch, c.Epoch), cmp.Compare(was.Term, term)) > 0 {
		return nil
	}
	value, _ := json.Marshal(leaderRecord{c.Epoch, term, l}) // no field can fail to encode
	_, err = state.UpdateState(ctx, catalog.StateChange{Key: key, Value: value, Expect: stored.Version})
	return err
}

// Announcements are the leader records by key.
type Announcements map[string]leaderRecord

// ReadAnnouncements skips unreadable records.
func ReadAnnouncements(ctx context.Context, state catalog.StateStore) (Announcements, error) {
	records, err := catalog.AllState(ctx, state, leaderPrefix)
	return AnnouncementsIn(slices.Values(records)), err
}

// AnnouncementKeys returns the keys of some shards' records.
func AnnouncementKeys(shards uint32) (keys []string) {
	for shard := range segment.Shard(shards) {
		keys = append(keys, leaderKey(shard))
	}
	return keys
}

// AnnouncementsIn skips other records, and unreadable ones.
func AnnouncementsIn(records iter.Seq[catalog.StateRecord]) Announcements {
	announced := Announcements{}
	for stored := range records {
		var rec leaderRecord
		if strings.HasPrefix(stored.Key, leaderPrefix) && json.Unmarshal(stored.Value, &rec) == nil {
			announced[stored.Key] = rec
		}
	}
	return announced
}

// Latest is Listener for the last owner that has announced itself.
func (a Announcements) Latest(c segment.Chain) (Endpoint, bool) {
	return a.Listener(c, a[leaderKey(c.Shard)].Term)
}

// Listener returns what the owner of a chain has announced in a term.
func (a Announcements) Listener(c segment.Chain, term segment.Term) (Endpoint, bool) {
	rec := a[leaderKey(c.Shard)]
	at, ok := EndpointAt(rec.Address)
	at.Rack, at.External = rec.Zone, rec.External
	return at, ok && rec.Epoch == c.Epoch && rec.Term == term
}

// PartitionLimit lowers a limit to that of each shard's latest leader.
func (a Announcements) PartitionLimit(limit int) int {
	var newest segment.Epoch
	for _, rec := range a {
		newest = max(newest, rec.Epoch)
	}
	for _, rec := range a {
		if rec.Epoch == newest && rec.PartitionLimit > 0 {
			limit = min(limit, rec.PartitionLimit)
		}
	}
	return limit
}

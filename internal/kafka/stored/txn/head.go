package txn

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/segment"
)

// Lanes is part of the stored format.
const Lanes = 16

// The prefixes of the state records.
const (
	// CutKeys covers what a journal cut reads in one snapshot.
	CutKeys      = statetable.Transactions + "cut/"
	HeadKeys     = CutKeys + "heads/"
	ProducerKeys = statetable.Transactions + "ids/"
	RangeKeys    = statetable.Transactions + "hidden/"
	AbortKeys    = statetable.Transactions + "aborts/"
)

// Lane is a share of the transactional IDs, below Lanes.
type Lane uint8

// LaneOf returns the lane of a transactional ID.
func LaneOf(id string) Lane { return Lane(crc32.ChecksumIEEE([]byte(id)) % Lanes) }

// Number names a transaction. It rises by Lanes within its lane, and is never reused. Zero means none.
type Number uint64

// Lane returns the lane that issued n.
func (n Number) Lane() Lane { return Lane(n % Lanes) }

// Shard returns the shard whose owner coordinates the lane.
func (l Lane) Shard(shards uint32) segment.Shard { return segment.Shard(uint32(l) % shards) }

// laneOfHead returns the lane whose head has a key.
func laneOfHead(key string) (Lane, bool) {
	if !strings.HasPrefix(key, HeadKeys) {
		return 0, false
	}
	for l := range Lane(Lanes) {
		if l.key(HeadKeys) == key {
			return l, true
		}
	}
	return 0, false
}

func (l Lane) key(prefix string) string { return fmt.Sprintf("%s%x", prefix, uint8(l)) }
func (n Number) key(prefix string) string {
	return fmt.Sprintf("%s/%016x", n.Lane().key(prefix), uint64(n))
}

// Running is an open transaction. Its times are by the catalog's clock.
type Running struct {
	Number   Number    `json:"number"`
	ID       string    `json:"id"`
	Started  time.Time `json:"started"`
	Deadline time.Time `json:"deadline"`
	// Counted is how far the timeout has run, or zero for Started. It stands still during an outage.
	Counted time.Time `json:"counted,omitzero"`
	// Changed is the Serial of its Producer record. It is zero after release 0.4.0 has written the head.
	Changed uint64 `json:"changed,omitempty"`
	// Incomplete means that it was open when the database session changed. Its abort is void,
	// because a loss of some of its partitions could still come to light.
	Incomplete bool `json:"incomplete,omitempty"`
	// Trusted means that none of those changes lost commits, as far as package lostcommits knew.
	Trusted bool `json:"trusted,omitempty"`
}

// InDoubt reports whether the database may have lost commits while the transaction was open.
func (r Running) InDoubt() bool { return r.Incomplete && !r.Trusted }

// Head is the state of a lane.
type Head struct {
	Lane Lane `json:"lane"`
	// Serial counts the lane's updates.
	Serial uint64 `json:"serial"`
	// Next is zero if the lane was never used.
	Next Number    `json:"next"`
	Open []Running `json:"open,omitempty"` // in order
	// Aborts counts the ranges that were ever added.
	Aborts uint64 `json:"aborts,omitempty"`
	// Forgotten is the highest Number whose abort was forgotten.
	Forgotten Number `json:"forgotten,omitempty"`
	// Forgets counts the forgotten aborts, which do not go in order.
	Forgets uint64 `json:"forgets,omitempty"`
	// Jumped is what the last jump set Next to. Outcomes that were read before it may be wrong.
	Jumped Number `json:"jumped"`
	// Rebuilt is when a rebuild last dropped the lane's Producer records.
	Rebuilt time.Time `json:"rebuilt,omitzero"`
	// Undone is the time of the last rebuild that may have undone some of the lane's transactions.
	Undone time.Time `json:"undone,omitzero"`
	// IDs counts the lane's Producer records.
	IDs int `json:"ids,omitempty"`
	// Attended is when a coordinator last wrote the head. It is zero after a write by release 0.4.0.
	Attended time.Time `json:"attended,omitzero"`
	// Unserved is set if a sweep has since found the lane's shard with a writer that has no Kafka listener.
	Unserved unserved `json:"unserved,omitzero"`

	// Server has the database session in which the head was written.
	lostcommits.Server
	// SessionSince is when the lane first saw that session.
	SessionSince time.Time `json:"session_since,omitzero"`
	// Unchecked lasts from a change of the session until a coordinator from before it has checked the lane.
	Unchecked bool `json:"unchecked,omitempty"`
	// LossPossible means that an unchecked change may have lost commits.
	LossPossible bool `json:"promoted,omitempty"`
	// Intact lists earlier sessions that began after that change, and whose end lost nothing.
	Intact []catalog.Session `json:"intact,omitempty"`
	// Takeover is the latest one that found the lane free of doubt.
	Takeover Takeover `json:"takeover,omitzero"`

	// Released proves that no request has been acknowledged since it was set, so no failover can have lost one.
	Released bool `json:"released,omitempty"`
	// Resumed is the Serial that last cleared Released. Nothing is acknowledged until a cut has it,
	// so a database that brings the mark back is stale.
	Resumed uint64 `json:"resumed,omitempty"`

	Version int64 `json:"-"` // 0 if it is not stored
}

// Find returns a transaction if the head lists it as open.
func (h *Head) Find(n Number) (Running, bool) {
	i, ok := slices.BinarySearchFunc(h.Open, n, func(r Running, n Number) int { return cmp.Compare(r.Number, n) })
	if !ok {
		return Running{}, false
	}
	return h.Open[i], true
}

// Ended reports whether a transaction of this lane has an outcome.
func (h *Head) Ended(n Number) bool {
	_, open := h.Find(n)
	return !open && n < h.Next
}

// IssuedIn reports whether a transaction of this lane certainly began in a database session.
func (h *Head) IssuedIn(session catalog.Session, n Number) bool {
	return h.Next != 0 && h.Session == session && n >= h.Jumped
}

// Oldest returns the lowest Number that has not ended.
func (h *Head) Oldest() Number {
	if len(h.Open) > 0 {
		return h.Open[0].Number
	}
	return h.Next
}

// Continues reports whether every outcome of an earlier head still holds.
func (h *Head) Continues(earlier *Head) bool {
	return h.Jumped == earlier.Jumped && h.Serial >= earlier.Serial
}

// Put returns the change that stores h if the stored head has h.Version.
func (h *Head) Put() catalog.StateChange { return put(h.Lane.key(HeadKeys), h, h.Version) }

// Heads is one snapshot of all lanes.
type Heads struct {
	Lanes [Lanes]Head
	Now   time.Time // by the catalog's clock
}

// ReadHeads makes one query.
func ReadHeads(ctx context.Context, state catalog.StateStore) (*Heads, error) {
	page, err := state.ListState(ctx, HeadKeys, "", Lanes)
	if err != nil {
		return nil, err
	}
	return DecodeHeads(page.Records, page.Now)
}

// DecodeHeads takes the records with the prefix HeadKeys.
func DecodeHeads(records []catalog.StateRecord, now time.Time) (*Heads, error) {
	all, damage := decodeLanes(records, now)
	if err := damage.Err(); err != nil {
		return nil, err
	}
	return all, nil
}

// decodeLanes leaves an unreadable lane as if it was never used.
func decodeLanes(records []catalog.StateRecord, now time.Time) (all *Heads, damage Damage) {
	all = &Heads{Now: now}
	for l := range Lane(Lanes) {
		all.Lanes[l].Lane = l
	}
	for _, r := range records {
		h, err := decode[Head](r)
		if err != nil || h.Lane >= Lanes || h.Lane.key(HeadKeys) != r.Key {
			damage.addHead(r.Key)
			continue
		}
		h.Version = r.Version
		all.Lanes[h.Lane] = h
	}
	return all, damage
}

// Used reports whether the deployment has ever had a transactional producer.
func (h *Heads) Used() bool {
	return slices.ContainsFunc(h.Lanes[:], func(h Head) bool { return h.Next != 0 })
}

// Running returns the open transactions, oldest first.
func (h *Heads) Running() (all []Running) {
	for i := range h.Lanes {
		all = append(all, h.Lanes[i].Open...)
	}
	slices.SortStableFunc(all, func(a, b Running) int { return a.Started.Compare(b.Started) })
	return all
}

func put[T any](key string, v T, expect int64) catalog.StateChange {
	value, _ := json.Marshal(v) // no record has a field that can fail to encode
	return catalog.StateChange{Key: key, Value: value, Expect: expect}
}

func remove(key string) catalog.StateChange {
	return catalog.StateChange{Key: key, Delete: true, Expect: catalog.AnyVersion}
}

func decode[T any](r catalog.StateRecord) (v T, _ error) {
	if json.Unmarshal(r.Value, &v) != nil {
		return v, unreadable(r.Key)
	}
	return v, nil
}

func unreadable(key string) error {
	return fmt.Errorf("%w: state record %q; upgrade this process, or rebuild the catalog", ErrUnreadable, key)
}

// each visits the records with a prefix and a key above after.
func each[T any](ctx context.Context, state catalog.StateStore, prefix, after string, pageSize int, visit func(T) error) error {
	return eachRecord(ctx, state, prefix, after, pageSize, func(r catalog.StateRecord) error {
		v, err := decode[T](r)
		if err != nil {
			return err
		}
		return visit(v)
	})
}

func eachRecord(ctx context.Context, state catalog.StateStore, prefix, after string, pageSize int, visit func(catalog.StateRecord) error) error {
	for more := true; more; {
		page, err := state.ListState(ctx, prefix, after, pageSize)
		if err != nil {
			return err
		}
		for _, r := range page.Records {
			after = r.Key
			if err := visit(r); err != nil {
				return err
			}
		}
		more = page.More
	}
	return nil
}

package streamops

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

// prefixCursorKeys sorts after the keys of stream cursors, which continue in hex.
const prefixCursorKeys = cursorsPrefix + "~"

// PrefixCursorID names a cursor on all streams whose name starts with Prefix.
type PrefixCursorID struct{ Prefix, Name string }

// CheckPrefix accepts the empty prefix, which selects all streams.
func CheckPrefix(prefix string) error {
	if prefix == "" {
		return nil
	}
	if err := segment.CheckStream(prefix); err != nil {
		return fmt.Errorf("prefix: %w", err)
	}
	return nil
}

// Check validates the prefix and the name.
func (id PrefixCursorID) Check() error {
	if err := segment.CheckConsumer(id.Name); err != nil {
		return fmt.Errorf("cursor: %w", err)
	}
	return CheckPrefix(id.Prefix)
}

func (id PrefixCursorID) String() string {
	return fmt.Sprintf("cursor %q on prefix %q", id.Name, id.Prefix)
}

// Covers reports whether the cursor delivers a stream.
func (id PrefixCursorID) Covers(stream string) bool {
	return strings.HasPrefix(stream, id.Prefix) && !strings.HasPrefix(stream, "~")
}

func (id PrefixCursorID) key() string {
	return prefixCursorKeys + hex.EncodeToString([]byte(id.Prefix)) + "/" + id.Name
}

func (id PrefixCursorID) notFound() error {
	return fmt.Errorf("%w: %q on prefix %q; see strandline cursors ls", ErrNoCursor, id.Name, id.Prefix)
}

// PrefixCursor is a stored prefix cursor. It is one record, so every change is one compare-and-set.
//
// It finishes all chains of an epoch before it starts the next, because a reshard moves streams between shards.
type PrefixCursor struct {
	// Generation is random, and changes with a reset. It invalidates earlier receipts.
	Generation uint64        `json:"generation"`
	Epoch      segment.Epoch `json:"epoch"`
	// Chains is sorted. It has every chain of Epoch, and the later ones that do not simply start at seq 1.
	Chains []*ChainProgress `json:"chains"`

	id      PrefixCursorID
	version int64
}

// ChainProgress is a prefix cursor's state in one chain.
type ChainProgress struct {
	Chain segment.Chain `json:"chain"`
	At    ShardPosition `json:"at"`
	// Deleted is the last row, or a bound of it, that was deleted while it was unacknowledged.
	Deleted segment.Seq `json:"deleted,omitempty"`
	// Finished means that the chain is closed, and At is its end.
	Finished bool `json:"finished,omitempty"`

	// Holder is the member that receives the chain's rows. If Offered is set, it has not received any yet.
	Holder  string `json:"holder,omitempty"`
	Offered bool   `json:"offered,omitempty"`
	// Step counts the changes of At and Holder. Granted is its value when Holder was set.
	Step    uint64 `json:"step,omitempty"`
	Granted uint64 `json:"granted,omitempty"`
}

// MoveTo sets the position.
func (p *ChainProgress) MoveTo(at ShardPosition) {
	p.At = at
	p.Step++
}

// Finish records that the chain has no rows left, and needs no holder.
func (p *ChainProgress) Finish() {
	p.Finished = true
	p.grant("")
}

func (p *ChainProgress) grant(member string) {
	p.Step++
	p.Holder, p.Offered, p.Granted = member, false, p.Step
}

// progressIn returns nil for a chain of a finished epoch. It adds a later chain that has no entry yet.
func (c *PrefixCursor) progressIn(chain segment.Chain) *ChainProgress {
	if chain.Epoch < c.Epoch {
		return nil
	}
	i, found := slices.BinarySearchFunc(c.Chains, chain, func(p *ChainProgress, chain segment.Chain) int {
		return cmp.Or(cmp.Compare(p.Chain.Epoch, chain.Epoch), cmp.Compare(p.Chain.Shard, chain.Shard))
	})
	if !found {
		c.Chains = slices.Insert(c.Chains, i, &ChainProgress{Chain: chain, At: PublishedPosition(1)})
	}
	return c.Chains[i]
}

// enter makes an epoch the current one.
func (c *PrefixCursor) enter(top *catalog.Topology) {
	c.Epoch = top.Epoch
	c.Chains = slices.DeleteFunc(c.Chains, func(p *ChainProgress) bool { return p.Chain.Epoch < top.Epoch })
	for shard := range segment.Shard(top.Shards) {
		c.progressIn(segment.Chain{Epoch: top.Epoch, Shard: shard})
	}
}

// Unfinished returns the chains of the current epoch that may have more rows.
func (c *PrefixCursor) Unfinished() []*ChainProgress {
	return slices.DeleteFunc(slices.Clone(c.Chains), func(p *ChainProgress) bool { return p.Chain.Epoch != c.Epoch || p.Finished })
}

// HeldBy returns the chains whose rows a member may receive.
func (c *PrefixCursor) HeldBy(member string) []*ChainProgress {
	return slices.DeleteFunc(c.Unfinished(), func(p *ChainProgress) bool { return p.Holder != member || p.Offered })
}

// EpochsAfter returns, oldest first, the later epochs that can have rows.
func (m *Manager) EpochsAfter(ctx context.Context, epoch segment.Epoch) ([]catalog.Topology, error) {
	tops, err := m.cat.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	tops = slices.DeleteFunc(slices.Clone(tops), func(t catalog.Topology) bool { return t.Epoch <= epoch || t.State == catalog.TopologyOpening })
	slices.SortFunc(tops, func(a, b catalog.Topology) int { return cmp.Compare(a.Epoch, b.Epoch) })
	return tops, nil
}

func decodePrefixCursor(rec *catalog.StateRecord) (*PrefixCursor, error) {
	encoded, name, _ := strings.Cut(strings.TrimPrefix(rec.Key, prefixCursorKeys), "/")
	prefix, err := hex.DecodeString(encoded)
	if err != nil {
		return nil, statetable.Unreadable(rec.Key)
	}
	c := &PrefixCursor{id: PrefixCursorID{string(prefix), name}, version: rec.Version}
	if err := statetable.Decode(*rec, c); err != nil {
		return nil, err
	}
	if len(c.Chains) == 0 || slices.ContainsFunc(c.Chains, func(p *ChainProgress) bool { return p == nil || p.At.Next == 0 }) {
		return nil, statetable.Unreadable(rec.Key)
	}
	return c, nil
}

// LoadPrefixCursor returns ErrNoCursor if the cursor does not exist.
func (m *Manager) LoadPrefixCursor(ctx context.Context, id PrefixCursorID) (*PrefixCursor, error) {
	rec, err := m.state.GetState(ctx, id.key())
	if errors.Is(err, catalog.ErrNotFound) {
		return nil, id.notFound()
	}
	if err != nil {
		return nil, err
	}
	return decodePrefixCursor(&rec)
}

// SavePrefixCursor returns catalog.ErrConflict if the cursor has changed since it was loaded.
func (m *Manager) SavePrefixCursor(ctx context.Context, c *PrefixCursor) error {
	value, err := json.Marshal(c)
	if err != nil {
		return err
	}
	stored, err := m.state.UpdateState(ctx, catalog.StateChange{Key: c.id.key(), Value: value, Expect: c.version})
	if err != nil {
		return err
	}
	c.version = stored[0].Version
	return nil
}

func newPrefixCursor(id PrefixCursorID) *PrefixCursor {
	var random [8]byte
	_, _ = rand.Read(random[:]) // it cannot fail
	return &PrefixCursor{id: id, Generation: binary.LittleEndian.Uint64(random[:])}
}

// prefixCursorAtStart returns a cursor before the oldest rows that no shard's retention has expired.
func (m *Manager) prefixCursorAtStart(ctx context.Context, id PrefixCursorID) (*PrefixCursor, error) {
	tops, err := m.EpochsAfter(ctx, 0)
	if err != nil {
		return nil, err
	}
	if len(tops) == 0 {
		return nil, fmt.Errorf("%w: the deployment has no epoch yet; start a writer", catalog.ErrUnavailable)
	}
	rows, err := m.cat.Chains(ctx)
	if err != nil {
		return nil, err
	}
	c := newPrefixCursor(id)
	c.enter(&tops[0])
	for i := range rows {
		if row := &rows[i]; row.WatermarkSeq > 0 && row.Epoch >= c.Epoch {
			c.progressIn(row.Chain).At = PublishedPosition(row.WatermarkSeq + 1)
		}
	}
	return c, nil
}

// checkNewPrefixCursor enforces the limit on their number.
func (m *Manager) checkNewPrefixCursor(ctx context.Context) error {
	page, err := m.state.ListState(ctx, prefixCursorKeys, "", maxCursors)
	if err != nil {
		return err
	}
	if len(page.Records) == maxCursors {
		return fmt.Errorf("%w: the deployment has %d prefix cursors; delete one with strandline cursors rm --prefix", ErrTooManyCursors, maxCursors)
	}
	return nil
}

// CreatePrefixCursor creates a cursor at the start, without an upload. It returns catalog.ErrConflict if it exists.
func (m *Manager) CreatePrefixCursor(ctx context.Context, id PrefixCursorID) error {
	if err := m.checkNewPrefixCursor(ctx); err != nil {
		return err
	}
	c, err := m.prefixCursorAtStart(ctx, id)
	if err != nil {
		return err
	}
	return m.SavePrefixCursor(ctx, c)
}

// ResetPrefixCursor creates or replaces a cursor. If ends is nil, it continues at the first live rows.
// Otherwise ends has a position in every chain of one epoch.
func (m *Manager) ResetPrefixCursor(ctx context.Context, id PrefixCursorID, ends *Receipt) error {
	_, err := m.state.GetState(ctx, id.key())
	if errors.Is(err, catalog.ErrNotFound) {
		err = m.checkNewPrefixCursor(ctx)
	}
	if err != nil {
		return err
	}
	c := newPrefixCursor(id)
	if ends == nil {
		if c, err = m.prefixCursorAtStart(ctx, id); err != nil {
			return err
		}
	} else {
		c.Epoch = ends.Epoch
		for _, end := range ends.Shards {
			c.progressIn(ends.Chain(end.Shard)).At = end.At
		}
	}
	c.version = catalog.AnyVersion
	return journal.Batch(ctx, func(ctx context.Context) error { return m.SavePrefixCursor(ctx, c) })
}

// RemovePrefixCursor deletes a cursor and its members.
func (m *Manager) RemovePrefixCursor(ctx context.Context, id PrefixCursorID) error {
	_, err := m.state.GetState(ctx, id.key())
	if errors.Is(err, catalog.ErrNotFound) {
		return cmp.Or(m.resumeDelete(ctx, id.key()), id.notFound())
	}
	if err != nil {
		return err
	}
	members, err := m.state.ListState(ctx, id.memberKey(""), "", maxMembers)
	if err != nil {
		return err
	}
	changes := []catalog.StateChange{{Key: id.key(), Delete: true, Expect: catalog.AnyVersion}}
	for _, rec := range members.Records {
		changes = append(changes, catalog.StateChange{Key: rec.Key, Delete: true, Expect: catalog.AnyVersion})
	}
	return m.putDurably(ctx, changes...)
}

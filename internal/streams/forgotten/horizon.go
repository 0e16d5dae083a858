package forgotten

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

const (
	// Prefix starts the keys of the horizon's state records.
	Prefix = statetable.Forgotten
	// summaryKey has the marks of all groups merged, for readers of many streams.
	summaryKey = Prefix + "all"
)

// mark sums up the forgotten streams of one group of names in one chain.
type mark struct {
	Chain  segment.Chain `json:"chain"`
	Shards uint32        `json:"shards"` // of the epoch
	// Low and Last are the lowest and highest of their last rows, or 0 if it has only a deletion.
	Low  segment.Seq `json:"low"`
	Last segment.Seq `json:"last"`
	// Unnamed is Last without the streams that still have a record by name. Nil means Last.
	Unnamed *segment.Seq `json:"unnamed,omitempty"`
	// Deletion is the latest of their deletion records in this chain.
	Deletion stranded.Deletion `json:"deletion,omitzero"`
	// Untraced is the summary's Last without the streams that are purged or in Prefixes. Nil means Last,
	// because release 0.6.0 records no prefixes.
	Untraced *segment.Seq `json:"untraced,omitempty"`
	// Prefixes has the highest last row of each cell. It is set only in the record of prefixesKey.
	Prefixes map[cell]segment.Seq `json:"prefixes,omitempty"`
}

func (m *mark) has(name string) bool { return segment.ShardOf(name, m.Shards) == m.Chain.Shard }

func (m *mark) lastUnnamed() segment.Seq { return *cmp.Or(m.Unnamed, &m.Last) }

func (m *mark) addUnnamed(last segment.Seq) {
	last = max(last, m.lastUnnamed())
	if m.Unnamed = &last; last >= m.Last {
		m.Unnamed = nil
	}
}

// add includes a stream's last row. named means that the stream keeps a record by name.
func (m *mark) add(last segment.Seq, named bool) {
	unnamed := m.lastUnnamed()
	m.Low, m.Last, m.Unnamed = min(cmp.Or(m.Low, last), last), max(m.Last, last), &unnamed
	if !named {
		m.addUnnamed(last)
	}
}

// Horizon holds the marks of some or all groups, by state key.
type Horizon map[string][]mark

func keyOf(name string) string {
	return fmt.Sprintf("%s%02x", Prefix, sha256.Sum256([]byte(name))[0])
}

// Add decodes a state record, if it is part of the horizon.
func (h Horizon) Add(key string, value []byte) error {
	if !strings.HasPrefix(key, Prefix) {
		return nil
	}
	var marks []mark
	if json.Unmarshal(value, &marks) != nil || slices.ContainsFunc(marks, func(m mark) bool { return m.Shards == 0 }) {
		return statetable.Unreadable(key)
	}
	h[key] = marks
	return nil
}

// Load reads the whole horizon.
func Load(ctx context.Context, state catalog.StateStore) (Horizon, error) {
	h, _, err := load(ctx, state)
	return h, err
}

func load(ctx context.Context, state catalog.StateStore) (Horizon, map[string]int64, error) {
	records, err := catalog.AllState(ctx, state, Prefix)
	h, versions := Horizon{}, map[string]int64{}
	for i := 0; err == nil && i < len(records); i++ {
		versions[records[i].Key], err = records[i].Version, h.Add(records[i].Key, records[i].Value)
	}
	return h, versions, err
}

// Of reads the part of the horizon that applies to one name.
func Of(ctx context.Context, state catalog.StateStore, name string) (Horizon, error) {
	return read(ctx, state, keyOf(name))
}

func read(ctx context.Context, state catalog.StateStore, key string) (Horizon, error) {
	h := Horizon{}
	r, err := state.GetState(ctx, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return h, nil
	}
	if err != nil {
		return nil, fmt.Errorf("check for forgotten streams: %w", err)
	}
	return h, h.Add(r.Key, r.Value)
}

// End is the position after the last row that a forgotten stream of this name can have had, or zero.
func (h Horizon) End(name string) segment.Pos { return endOf(h[keyOf(name)], name) }

func endOf(marks []mark, name string) (end segment.Pos) {
	for _, m := range marks {
		if next := (segment.Pos{Epoch: m.Chain.Epoch, Seq: m.Last + 1}); m.Last > 0 && m.has(name) && end.Less(next) {
			end = next
		}
	}
	return end
}

// mayEndIn reports whether a forgotten stream of this name can have had its last row in [from, before).
func (h Horizon) mayEndIn(name string, from, before segment.Pos) bool {
	return slices.ContainsFunc(h[keyOf(name)], func(m mark) bool {
		low, last := segment.Pos{Epoch: m.Chain.Epoch, Seq: m.Low}, segment.Pos{Epoch: m.Chain.Epoch, Seq: m.Last}
		return m.Last > 0 && m.has(name) && !last.Less(from) && low.Less(before)
	})
}

// Unnamed sums up the forgotten streams that may have had this name and have no record by name:
// their deletes, and the position after their last row.
func (h Horizon) Unnamed(name string) (d stranded.Deletion, end segment.Pos) {
	marks := slices.Clone(h[keyOf(name)])
	for i := range marks {
		m := &marks[i]
		if m.Last = m.lastUnnamed(); m.has(name) {
			d = d.Merge(m.Deletion)
		}
	}
	return d, endOf(marks, name)
}

// Lasts returns the last row of any forgotten stream, for each chain in which one ended.
func (h Horizon) Lasts() map[segment.Chain]segment.Seq {
	lasts := map[segment.Chain]segment.Seq{}
	for _, marks := range h {
		for _, m := range marks {
			if m.Last > lasts[m.Chain] {
				lasts[m.Chain] = m.Last
			}
		}
	}
	return lasts
}

// update is a change of the horizon and of the records by name.
type update struct {
	state    catalog.StateStore
	horizon  Horizon
	versions map[string]int64
	changed  map[string]bool
	disks    stranded.Outstanding

	puts, removals []catalog.StateChange // of records by name
}

func beginUpdate(ctx context.Context, c catalog.Catalog) (u *update, err error) {
	u = &update{state: c, changed: map[string]bool{}}
	if u.horizon, u.versions, err = load(ctx, u.state); err == nil {
		u.disks, err = stranded.OutstandingDisks(ctx, c)
	}
	return u, err
}

// mark returns a record's mark for a chain. The pointer is valid until the next call.
func (u *update) mark(key string, chain segment.Chain, shards uint32) *mark {
	h := u.horizon
	i := slices.IndexFunc(h[key], func(m mark) bool { return m.Chain == chain && m.Shards == shards })
	if i < 0 {
		i, h[key] = len(h[key]), append(h[key], mark{Chain: chain, Shards: shards})
	}
	u.changed[key] = true
	return &h[key][i]
}

// commit stores before it removes, so that a crash loses no delete.
func (u *update) commit(ctx context.Context) error {
	changes := append([]catalog.StateChange{MarkUnerased()}, u.puts...)
	for _, key := range slices.Sorted(maps.Keys(u.changed)) {
		value, _ := json.Marshal(u.horizon[key]) // no field can fail to encode
		changes = append(changes, catalog.StateChange{Key: key, Value: value, Expect: u.versions[key]})
	}
	for batch := range slices.Chunk(append(changes, u.removals...), batchSize) {
		if _, err := u.state.UpdateState(ctx, batch...); err != nil {
			return err
		}
	}
	return nil
}

// raise adds streams to the horizon.
func raise(ctx context.Context, c catalog.Catalog, epochs []catalog.Topology, streams []catalog.Stream, why Reason) error {
	records := make(map[string]stranded.Record, len(streams))
	for i := range streams {
		records[stranded.Hash(streams[i].Name)] = stranded.Record{}
	}
	_, err := stranded.EachRecord(ctx, c, func(r stranded.Record) {
		if _, wanted := records[r.Hash]; wanted {
			records[r.Hash] = r
		}
	})
	if err != nil {
		return err
	}
	u, err := beginUpdate(ctx, c)
	if err != nil {
		return err
	}
	for i := range streams {
		u.add(&streams[i], records[stranded.Hash(streams[i].Name)], epochs, why)
	}
	return u.commit(ctx)
}

// add keeps a record by name if any rows may yet be salvaged. The horizon would
// make salvage skip those of other streams too. The stream's shard does not matter: after a reshard,
// its mark also covers names that were in other shards.
func (u *update) add(s *catalog.Stream, r stranded.Record, epochs []catalog.Topology, why Reason) {
	named, shards := u.disks.Any(), uint32(1)
	if top := catalog.EpochIn(epochs, s.Last.Epoch); top != nil {
		shards = top.Shards
	}
	chain := segment.Chain{Epoch: s.Last.Epoch, Shard: segment.ShardOf(s.Name, shards)}
	u.mark(keyOf(s.Name), chain, shards).add(s.Last.Seq, named)
	summary := u.mark(summaryKey, chain, shards)
	summary.Untraced = new(summary.lastUntraced())
	summary.add(s.Last.Seq, false)
	if why != Purged {
		u.mark(prefixesKey(chain), chain, shards).addPrefixes(s.Name, s.Last.Seq)
	}
	switch r.Detach(s.Name, epochs); {
	case named:
		if r.End.Less(s.Last.Next()) {
			r.End = s.Last.Next()
		}
		u.puts = append(u.puts, r.Put())
	case r.Version != 0:
		u.merge(&r)
	}
}

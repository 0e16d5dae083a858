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
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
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
	// Deletion is the latest of their deletion records in this chain.
	Deletion stranded.Deletion `json:"deletion,omitzero"`
}

func (m *mark) has(name string) bool { return segment.ShardOf(name, m.Shards) == m.Chain.Shard }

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
		return fmt.Errorf("%w: state record %q is unreadable; if a newer strandline wrote it, upgrade this process", catalog.ErrCorrupt, key)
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

// Covers is stranded.Deletion.Covers for the forgotten streams that may have had this name.
func (h Horizon) Covers(name string, fork segment.Pos, term segment.Term) bool {
	return slices.ContainsFunc(h[keyOf(name)], func(m mark) bool { return m.has(name) && m.Deletion.Covers(fork, term) })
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

// markOf returns a record's mark for a name in an epoch. The pointer is valid until the next call.
func (h Horizon) markOf(key, name string, e segment.Epoch, epochs []catalog.Topology) *mark {
	shards := uint32(1) // a deletion can name an epoch that does not exist yet
	if top := catalog.EpochIn(epochs, e); top != nil {
		shards = top.Shards
	}
	chain := segment.Chain{Epoch: e, Shard: segment.ShardOf(name, shards)}
	i := slices.IndexFunc(h[key], func(m mark) bool { return m.Chain == chain && m.Shards == shards })
	if i < 0 {
		i, h[key] = len(h[key]), append(h[key], mark{Chain: chain, Shards: shards})
	}
	return &h[key][i]
}

// raise adds streams to the horizon, and moves their deletion records into it.
func raise(ctx context.Context, state catalog.StateStore, epochs []catalog.Topology, streams []catalog.Stream) error {
	h, versions, err := load(ctx, state)
	if err != nil {
		return err
	}
	names, changed := make([]string, len(streams)), map[string]bool{}
	for i := range streams {
		s := &streams[i]
		names[i] = s.Name
		for _, key := range []string{keyOf(s.Name), summaryKey} {
			m := h.markOf(key, s.Name, s.Last.Epoch, epochs)
			m.Low, m.Last, changed[key] = min(cmp.Or(m.Low, s.Last.Seq), s.Last.Seq), max(m.Last, s.Last.Seq), true
		}
	}
	var removals []catalog.StateChange
	err = stranded.EachDeletion(ctx, state, names, func(name string, d stranded.Deletion, remove catalog.StateChange) {
		if m := h.markOf(keyOf(name), name, d.Epoch, epochs); !m.Deletion.After(d) {
			m.Deletion = d
		}
		removals = append(removals, remove)
	})
	if err != nil {
		return err
	}
	changes := []catalog.StateChange{MarkUnerased()}
	for _, key := range slices.Sorted(maps.Keys(changed)) {
		value, _ := json.Marshal(h[key]) // no field can fail to encode
		changes = append(changes, catalog.StateChange{Key: key, Value: value, Expect: versions[key]})
	}
	for batch := range slices.Chunk(append(changes, removals...), batchSize) {
		if _, err := state.UpdateState(ctx, batch...); err != nil {
			return err
		}
	}
	return nil
}

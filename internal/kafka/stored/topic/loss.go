package topic

import (
	"context"
	"encoding/json"
	"slices"
	"sort"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// LossGap is how many offsets a partition skips after a loss. No partition loses that many rows.
const LossGap = 1 << 32

// lossKeys is followed by a topic's name. The record lists its losses by position.
const lossKeys = statetable.Kafka + "losses/"

// LossKey returns the key of a topic's losses. Delete that record with the topic.
func LossKey(name string) string { return lossKeys + name }

// OffsetGap means that rows which consumers may have seen are no longer in the log.
type OffsetGap struct {
	// At is after the lost rows. It affects the partitions that have no row from there on.
	At segment.Pos `json:"at"`
	// Shard is the affected one of Shards. If Shards is 0, all are affected.
	Shard  segment.Shard `json:"shard,omitzero"`
	Shards uint32        `json:"shards,omitzero"`
	// Term tells apart losses at one position, which each new owner of a shard uses again.
	Term segment.Term `json:"term,omitzero"`
}

// storedLoss is an entry in a topic's record of losses.
type storedLoss struct {
	OffsetGap
	// Refilled means that the topic was being imported, so the loss leaves no gap. The entry is kept
	// because a later owner or rebuild can record the same loss again, after the import.
	Refilled bool `json:"refilled,omitempty"`
}

type lossList []storedLoss

// gaps returns the losses that leave one.
func (all lossList) gaps() (gaps []OffsetGap) {
	for _, l := range all {
		if !l.Refilled {
			gaps = append(gaps, l.OffsetGap)
		}
	}
	return gaps
}

func (l OffsetGap) before(o OffsetGap) bool {
	if l.At != o.At {
		return l.At.Less(o.At)
	}
	return l.Term < o.Term
}

func (l OffsetGap) affects(stream string) bool {
	return l.Shards == 0 || segment.ShardOf(stream, l.Shards) == l.Shard
}

// LossesOf returns the losses in a partition's shards, in order.
func LossesOf(ctx context.Context, state catalog.StateStore, stream string) ([]OffsetGap, error) {
	var losses lossList
	name, _, _ := PrefixOf(stream).Parse(stream)
	_, err := statetable.Load(ctx, state, LossKey(name), &losses)
	return slices.DeleteFunc(losses.gaps(), func(l OffsetGap) bool { return !l.affects(stream) }), err
}

// RecordLoss makes the affected partitions of all existing topics skip LossGap offsets, so that no
// offset of a lost row is reused. Call it before the shards accept rows again. It can be repeated.
// A topic that is being imported gets no gap, because its offsets must remain those of the source.
func RecordLoss(ctx context.Context, state catalog.StateStore, l OffsetGap) error {
	// The new owners of several shards record their losses at once.
	return statetable.Retry(ctx, func() error { return l.addToAll(ctx, state) })
}

func (l OffsetGap) addToAll(ctx context.Context, state catalog.StateStore) error {
	topics, err := catalog.AllState(ctx, state, TopicKeys)
	if err != nil || len(topics) == 0 {
		return err
	}
	records, err := catalog.AllState(ctx, state, lossKeys)
	if err != nil {
		return err
	}
	stored := make(map[string]catalog.StateRecord, len(records))
	for _, r := range records {
		stored[r.Key] = r
	}
	var changes []catalog.StateChange
	for _, t := range topics {
		key := LossKey(strings.TrimPrefix(t.Key, TopicKeys))
		var losses lossList
		if err := statetable.Decode(stored[key], &losses); err != nil {
			return err
		}
		if !slices.ContainsFunc(losses, func(old storedLoss) bool { return old.OffsetGap == l }) {
			before := sort.Search(len(losses), func(i int) bool { return l.before(losses[i].OffsetGap) })
			losses = slices.Insert(losses, before, storedLoss{l, IsCopying(t.Value)})
		}
		// An unchanged record is written too, because its journal entry may have failed the last time.
		value, _ := json.Marshal(losses) // no field can fail to encode
		changes = append(changes, catalog.StateChange{Key: key, Value: value, Expect: stored[key].Version})
	}
	for batch := range slices.Chunk(changes, catalog.MaxPage) {
		if _, err := state.UpdateState(ctx, batch...); err != nil {
			return err
		}
	}
	return nil
}

// skipLosses adds the gaps of the losses after e.
func (e End) skipLosses(stream string, losses lossList) End {
	for _, l := range losses.gaps() {
		added := OffsetGap{At: e.Loss, Term: e.LossTerm}
		afterLastRow := e.Last.Less(l.At)
		alreadySkipped := !added.before(l)
		if afterLastRow && !alreadySkipped && l.affects(stream) {
			e.Next, e.Loss, e.LossTerm = e.Next+LossGap, l.At, l.Term
		}
	}
	return e
}

// MayHaveGap reports whether a gap can be between an offset and e. Lag gives the answer.
func (e End) MayHaveGap(from int64) bool {
	if from < 0 {
		return false
	}
	// Half a gap is enough, because a consumer that has seen lost rows is a little way into theirs.
	farFromEnd := e.Next-from >= LossGap/2
	return e.Skipped.has(from) || farFromEnd
}

// OnlyGaps reports whether gaps explain why the offset after a row is not that of the next row. Rows
// precede e.Skipped if a rebuild has undone their unacknowledged deletion.
func (e End) OnlyGaps(after, next int64) bool {
	wholeGaps := (next-after)%LossGap == 0
	if wholeGaps {
		return true
	}
	crossesSkipped := e.Skipped.has(after) && next >= e.Skipped.To
	return crossesSkipped && (next-e.Skipped.To)%LossGap == 0
}

// Lag returns how many of a partition's offsets from one on are before its end and in no gap.
func Lag(ctx context.Context, state catalog.StateStore, name string, from int64, end End) (int64, error) {
	if end.Skipped.has(from) {
		from = end.Skipped.To
	}
	lag := max(end.Next-max(from, 0), 0)
	// This rounds, because a consumer that has seen lost rows is a little way into their gap.
	gaps := (lag + LossGap/2) / LossGap
	if gaps == 0 {
		return lag, nil
	}
	var losses lossList
	_, err := statetable.Load(ctx, state, LossKey(name), &losses)
	return max(lag-min(gaps, int64(len(losses.gaps())))*LossGap, 0), err
}

package topic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// ChangedKey gets a new value with every change of a topic, so that processes poll one record.
const ChangedKey = statetable.Kafka + "changed"

// The configs of cleaning.
const (
	PolicyConfig          = "cleanup.policy"
	DeleteRetentionConfig = "delete.retention.ms"
	MinLagConfig          = "min.compaction.lag.ms"
	MaxLagConfig          = "max.compaction.lag.ms"
	DirtyRatioConfig      = "min.cleanable.dirty.ratio"
)

// Never is the longest duration of a Cleaning. Compare ages with it; adding to it overflows.
const Never = time.Duration(math.MaxInt64)

// ErrNoKey refuses a record for a compacted topic.
var ErrNoKey = errors.New("a compacted topic accepts only records with a key")

// Cleaning is the settings of a compacted topic.
type Cleaning struct {
	// DeleteRetention is how long a tombstone stays after the older values were removed.
	DeleteRetention time.Duration
	// MinLag is the age before which no row is cleaned, and MaxLag the age at which cleaning is due.
	MinLag, MaxLag time.Duration
	// DirtyRatio is the share of uncleaned bytes at which cleaning is due.
	DirtyRatio float64
	// Expires means that retention applies too.
	Expires bool
}

// Compacts reports whether validated configs make a topic compacted.
func Compacts(configs map[string]string) bool {
	return strings.Contains(configs[PolicyConfig], "compact")
}

// Expires reports whether validated configs let retention delete a topic's rows.
func Expires(configs map[string]string) bool {
	policy, set := configs[PolicyConfig]
	return !set || strings.Contains(policy, "delete")
}

func cleaningOf(configs map[string]string) Cleaning {
	duration := func(name string, fallback time.Duration) time.Duration {
		ms, err := strconv.ParseInt(configs[name], 10, 64)
		if err != nil {
			return fallback
		} else if ms > Never.Milliseconds() {
			return Never
		}
		return time.Duration(ms) * time.Millisecond
	}
	ratio, err := strconv.ParseFloat(configs[DirtyRatioConfig], 64)
	if err != nil || math.IsNaN(ratio) { // Kafka accepts NaN
		ratio = 0.5
	}
	// A default can raise the minimum lag above a topic's maximum. The one that keeps records wins.
	minLag := duration(MinLagConfig, 0)
	return Cleaning{duration(DeleteRetentionConfig, 24*time.Hour), minLag, max(minLag, duration(MaxLagConfig, Never)), ratio, Expires(configs)}
}

// Compacted is a compacted topic that is not being deleted. Values can be compared.
type Compacted struct {
	Name string
	// ID distinguishes the topic from an earlier one of its name.
	ID         string
	Prefix     Prefix
	Partitions int32
	Cleaning
}

// Stream returns the stream of a partition.
func (c Compacted) Stream(partition int32) string { return c.Prefix.Stream(c.Name, partition) }

// decodeCompacted reads the part of a topic's record that cleaning needs.
func (p Prefix) decodeCompacted(r catalog.StateRecord, d Defaults) (_ Compacted, ok bool, _ error) {
	var t struct {
		ID         string            `json:"id"`
		Partitions int32             `json:"partitions"`
		Deleting   bool              `json:"deleting"`
		Configs    map[string]string `json:"configs"`
	}
	if err := statetable.Decode(r, &t); err != nil || t.Deleting || len(r.Value) == 0 {
		return Compacted{}, false, err
	}
	configs := d.Effective(t.Configs)
	if !Compacts(configs) {
		return Compacted{}, false, nil
	}
	return Compacted{strings.TrimPrefix(r.Key, TopicKeys), t.ID, p, t.Partitions, cleaningOf(configs)}, true, nil
}

// LoadCompacted reads one topic with one query. It reports false unless that is compacted.
func (p Prefix) LoadCompacted(ctx context.Context, state catalog.StateStore, name string) (_ Compacted, ok bool, _ error) {
	found, defaults, err := Read(ctx, state, name)
	if err != nil {
		return Compacted{}, false, fmt.Errorf("look up topic %q: %w", name, err)
	}
	return p.decodeCompacted(found[TopicKeys+name], defaults)
}

// KeepsLastValues reports whether a topic is compacted, even if it is being deleted. Its streams stay
// readable until that finishes, and a failover can undo an unacknowledged deletion.
func KeepsLastValues(ctx context.Context, state catalog.StateStore, name string) (bool, error) {
	found, defaults, err := Read(ctx, state, name)
	if err != nil {
		return false, fmt.Errorf("look up topic %q: %w", name, err)
	}
	var t struct {
		Configs map[string]string `json:"configs"`
	}
	r := found[TopicKeys+name]
	if err := statetable.Decode(r, &t); err != nil || len(r.Value) == 0 {
		return false, err
	}
	return Compacts(defaults.Effective(t.Configs)), nil
}

// WasCompacted reports false only for a topic that exists and has never been compacted.
func WasCompacted(ctx context.Context, state catalog.StateStore, name string) (bool, error) {
	r, err := state.GetState(ctx, TopicKeys+name)
	if errors.Is(err, catalog.ErrNotFound) {
		return true, nil
	} else if err != nil {
		return false, fmt.Errorf("look up topic %q: %w", name, err)
	}
	var t compactionHistory
	err = statetable.Decode(r, &t)
	return t.Was, err
}

// WasCompactedIn is WasCompacted for the state records of a rebuild.
func WasCompactedIn(state map[string][]byte, name string) bool {
	var t compactionHistory
	return json.Unmarshal(state[TopicKeys+name], &t) != nil || t.Was
}

type compactionHistory struct {
	Was bool `json:"was_compacted"`
}

// CompactedList remembers the compacted topics between calls. The zero value is ready for one goroutine.
type CompactedList struct {
	Prefix Prefix
	// Transactions is whether the deployment has ever had one.
	Transactions bool
	// Unreadable is the error of a topic that Load had to leave out.
	Unreadable error

	listed  bool
	changed string
	topics  []Compacted
}

// Load returns the compacted topics by name, as of every earlier change. It makes one query, unless
// a topic has changed. The caller must not change the result.
func (l *CompactedList) Load(ctx context.Context, state catalog.StateStore) ([]Compacted, error) {
	found, err := statetable.GetStates(ctx, state, []string{PrefixKey, ChangedKey, statetable.RebuildTransactions})
	if err != nil {
		return nil, fmt.Errorf("list compacted topics: %w", err)
	}
	prefix := Prefix(found[PrefixKey].Value)
	l.Prefix, l.Transactions = prefix, prefix != "" && found[statetable.RebuildTransactions].Version != 0
	now := CompactedList{Prefix: prefix, Transactions: l.Transactions, listed: true, changed: string(found[ChangedKey].Value)}
	if prefix == "" {
		return nil, nil
	} else if l.listed && l.changed == now.changed {
		return l.topics, nil
	}
	records, defaults, err := List(ctx, state)
	if err != nil {
		return nil, fmt.Errorf("list compacted topics: %w", err)
	}
	for _, r := range records {
		if c, ok, err := prefix.decodeCompacted(r, defaults); err != nil {
			now.Unreadable, now.listed = err, false
		} else if ok {
			now.topics = append(now.topics, c)
		}
	}
	*l = now
	return l.topics, nil
}

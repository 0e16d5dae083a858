package topic

import (
	"context"
	"fmt"
	"maps"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// DefaultsKey holds the Defaults. It is written together with ChangedKey, and is never deleted.
const DefaultsKey = statetable.Kafka + "defaults"

// RetentionConfig is applied through retention rules: a topic's own, or else that of the topic prefix.
const RetentionConfig = "retention.ms"

// Defaults are the cluster's values for the configs that a topic does not set. The maps are shared,
// and must not be changed.
type Defaults struct {
	// Configs are in their canonical form, by the name of the topic config.
	Configs map[string]string `json:"configs,omitempty"`
	// Sent are the same values as a client spelled them, which is how Kafka reports them.
	Sent map[string]string `json:"sent,omitempty"`
	// Version is 0 if none was ever set.
	Version int64 `json:"-"`
}

// Effective returns the configs that apply to a topic that sets own. The result may be own itself.
// It does not inherit RetentionConfig, which would give every topic a rule of its own.
func (d Defaults) Effective(own map[string]string) map[string]string {
	if len(d.Configs) == 0 {
		return own
	}
	effective := maps.Clone(d.Configs)
	delete(effective, RetentionConfig)
	maps.Copy(effective, own)
	return effective
}

func decodeDefaults(r catalog.StateRecord) (Defaults, error) {
	d := Defaults{Version: r.Version}
	err := statetable.Decode(r, &d)
	return d, err
}

// Read returns the defaults and the records of some topics by key, with one query.
func Read(ctx context.Context, state catalog.StateStore, names ...string) (map[string]catalog.StateRecord, Defaults, error) {
	keys := []string{DefaultsKey}
	for _, name := range names {
		keys = append(keys, TopicKeys+name)
	}
	found, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return nil, Defaults{}, err
	}
	d, err := decodeDefaults(found[DefaultsKey])
	return found, d, err
}

// ReadDefaults makes one query.
func ReadDefaults(ctx context.Context, state catalog.StateStore) (Defaults, error) {
	_, d, err := Read(ctx, state)
	if err != nil {
		return d, fmt.Errorf("read the defaults of topics: %w", err)
	}
	return d, nil
}

// List returns the records of all topics, and defaults that applied throughout the listing. An operator
// may exempt a topic and then lower a default, or the reverse. A record from before both steps, combined
// with the other one from after them, would delete records that no setting ever allowed to be deleted.
func List(ctx context.Context, state catalog.StateStore) ([]catalog.StateRecord, Defaults, error) {
	before, err := ReadDefaults(ctx, state)
	if err != nil {
		return nil, Defaults{}, err
	}
	for {
		records, err := catalog.AllState(ctx, state, TopicKeys)
		if err != nil {
			return nil, Defaults{}, err
		}
		after, err := ReadDefaults(ctx, state)
		if err != nil {
			return nil, Defaults{}, err
		}
		if after.Version == before.Version {
			return records, after, nil
		}
		before = after
	}
}

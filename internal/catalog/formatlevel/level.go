package formatlevel

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// Level names the oldest release that can use a deployment. The numbers are not stored.
type Level int

// The levels, oldest first.
const (
	Release03 Level = iota // or older; it has no record
	Release04
	Release05
	Release06
	Release07
	Release08

	Newest = Level(len(keys) - 1)
)

// keys has the journaled record of each level. A deployment also has those of all lower levels.
var keys = [...]string{
	Release04: statetable.RebuildAfter03,
	Release05: statetable.RebuildAfter04,
	Release06: statetable.RebuildAfter05,
	Release07: statetable.RebuildAfter06,
	Release08: statetable.RebuildAfter07,
}

// Read returns the highest level that the catalog has a record of.
func Read(ctx context.Context, cat catalog.StateStore) (Level, error) {
	found, err := statetable.GetStates(ctx, cat, keys[Release04:])
	if err != nil {
		return Release03, err
	}
	for level := Newest; level > Release03; level-- {
		if _, ok := found[keys[level]]; ok {
			return level, nil
		}
	}
	return Release03, nil
}

// Of returns the level that a journal's state records require.
func Of(state map[string][]byte) Level {
	if _, ok := state[statetable.RebuildAfter07]; ok {
		return Release08
	}
	if _, ok := state[statetable.RebuildAfter06]; ok {
		return Release07
	}
	if _, ok := state[statetable.RebuildAfter05]; ok {
		return Release06
	}
	// The defaults of topics, users, ACLs and imports can reach the journal before the level's record.
	if _, ok := state[topic.DefaultsKey]; ok || state[acl.IndexKey] != nil || hasImport(state) {
		return Release05
	}
	for level := Newest; level > Release03; level-- {
		if _, ok := state[keys[level]]; ok {
			return level
		}
	}
	// Release 0.4.0 sets a minimum acknowledgement without the level's record.
	if len(state[statetable.RebuildMinAck]) > 0 {
		return Release04
	}
	// A page of offsets can reach the journal before the level's record.
	for key := range state {
		if topic.IsCommitPage(key) {
			return Release04
		}
	}
	return Release03
}

// hasImport reports whether any topic is or was imported.
func hasImport(state map[string][]byte) bool {
	for key, value := range state {
		var record struct {
			Import json.RawMessage `json:"import"`
		}
		if strings.HasPrefix(key, topic.TopicKeys) && json.Unmarshal(value, &record) == nil && record.Import != nil {
			return true
		}
	}
	return false
}

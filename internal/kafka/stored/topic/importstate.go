package topic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// importRecord is the part of a topic's record that imports and native appends need.
type importRecord struct {
	ID         string           `json:"id"`
	Deleting   bool             `json:"deleting"`
	Import     importwire.State `json:"import"`
	Partitions int32            `json:"partitions"`
}

func (t importRecord) copying() bool { return t.Import.Phase == importwire.Copying && !t.Deleting }

// IsCopying reports whether a topic's record shows an import in progress. An unreadable one does not.
func IsCopying(record []byte) bool {
	var t importRecord
	return json.Unmarshal(record, &t) == nil && t.copying()
}

// IsDeletingCopy reports whether a topic's record shows that its deletion has interrupted an import.
func IsDeletingCopy(record []byte) bool {
	var t importRecord
	return json.Unmarshal(record, &t) == nil && t.Import.Phase == importwire.Copying && t.Deleting
}

// HasImport reports whether a topic is or was imported.
func HasImport(ctx context.Context, state catalog.StateStore, name string) (bool, error) {
	var t importRecord
	_, err := statetable.Load(ctx, state, TopicKeys+name, &t)
	return t.Import.Phase != "", err
}

// Admission is what a topic requires of native appends.
type Admission struct {
	NeedsKeys, Copying, ImportEnded bool
	Partitions                      int32 // 0 if there is no such topic
}

// LoadAdmission reads one topic with one query. A topic that does not exist requires nothing.
func (p Prefix) LoadAdmission(ctx context.Context, state catalog.StateStore, name string) (Admission, error) {
	found, defaults, err := Read(ctx, state, name)
	if err != nil {
		return Admission{}, fmt.Errorf("look up topic %q: %w", name, err)
	}
	_, compacted, err := p.decodeCompacted(found[TopicKeys+name], defaults)
	var t importRecord
	imported := json.Unmarshal(found[TopicKeys+name].Value, &t) == nil && t.Import.Phase != ""
	return Admission{NeedsKeys: compacted, Copying: imported && t.copying(), ImportEnded: imported && !t.copying(), Partitions: t.Partitions}, err
}

// Start is the first offset of an imported partition that has no records yet.
type Start struct {
	Stream, TopicID string
	End             End
	// Refused is set by SaveStarts. It is nil, ErrClosed or ErrImportOffset.
	Refused error
}

func (s *Start) topicKey() string {
	name, _, _ := PrefixOf(s.Stream).Parse(s.Stream)
	return TopicKeys + name
}

// SaveStarts saves up to Page starts in one transaction. A partition gets only one, and only while its
// topic is being imported. The catalog checks both, so a writer that has been replaced can do no harm.
func SaveStarts(ctx context.Context, state catalog.StateStore, starts []*Start) error {
	var keys []string
	for _, s := range starts {
		keys = append(keys, EndKey(s.Stream), s.topicKey())
	}
	return statetable.Retry(ctx, func() error {
		stored, err := statetable.GetStates(ctx, state, keys)
		if err != nil {
			return err
		}
		changes, err := startChanges(stored, starts)
		if err != nil || len(changes) == 0 {
			return err
		}
		_, err = state.UpdateState(ctx, changes...)
		return err
	})
}

func startChanges(stored map[string]catalog.StateRecord, starts []*Start) (changes []catalog.StateChange, _ error) {
	written := map[string]bool{}
	for _, s := range starts {
		var t importRecord
		var saved End
		record, endKey := stored[s.topicKey()], EndKey(s.Stream)
		if err := errors.Join(statetable.Decode(record, &t), statetable.Decode(stored[endKey], &saved)); err != nil {
			return nil, err
		}
		switch s.Refused = nil; {
		case !t.copying() || t.ID != s.TopicID:
			s.Refused = ErrClosed
		case saved.Next != 0 || s.End.Last.Less(saved.Last) || written[endKey]:
			s.Refused = ErrImportOffset
		default:
			changes = append(changes, s.End.Put(s.Stream, stored[endKey].Version))
			if !written[record.Key] { // writing the record unchanged makes the transaction depend on its version
				changes = append(changes, catalog.StateChange{Key: record.Key, Value: record.Value, Expect: record.Version})
			}
			written[endKey], written[record.Key] = true, true
		}
	}
	return changes, nil
}

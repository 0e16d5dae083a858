package topics

import (
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// takeCheckpoint moves importwire.CheckpointConfig out of the changes of an importer's edit.
func (e *topicEdit) takeCheckpoint() (err error) {
	i := slices.IndexFunc(e.Changes, func(c ConfigChange) bool { return c.Name == importwire.CheckpointConfig && c.Op == SetConfig })
	if i < 0 {
		return nil
	}
	if e.checkpoint, err = importwire.ParseCheckpoint(e.Changes[i].Value); err != nil {
		return fmt.Errorf("%w: %w", ErrTopicConfig, err)
	}
	e.Changes = slices.Concat(e.Changes[:i], e.Changes[i+1:])
	return nil
}

// applyCheckpoint stores the edit's checkpoint in rec, if it has one.
func (e *topicEdit) applyCheckpoint(rec *Definition) error {
	if e.checkpoint.Offsets == nil {
		return nil
	}
	if err := rec.CheckImport(e.Name, e.wantedImport.Source); err != nil {
		return err
	}
	if rec.UUID() != e.checkpoint.TopicID || len(e.checkpoint.Offsets) > int(rec.Partitions) {
		return fmt.Errorf("%w: the checkpoint belongs to another topic named %q; restart the importer", ErrImport, e.Name)
	}
	rec.ImportChecked = e.checkpoint.Offsets
	return nil
}

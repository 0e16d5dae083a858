package stranded

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// MaxQuarantinedStreams bounds the size of a Quarantined.
const MaxQuarantinedStreams = 10_000

// Quarantined is a directory whose rows await salvage. Its writer records it, so that an erasure can
// report the rows that it cannot search. Unlike a Failover, it also exists after a rebuild.
type Quarantined struct {
	Holder
	Dir  string `json:"dir"`
	Rows uint64 `json:"rows"`
	// Streams counts the rows by stream. It is empty if they can be of any stream of the shard.
	Streams map[erasure.Tag]uint64 `json:"streams,omitempty"`
}

// The name of a directory has its chain and its writer's ID.
func quarantinedKey(dir string) string { return statetable.SessionQuarantined + filepath.Base(dir) }

// Store records the directory.
func (q *Quarantined) Store(ctx context.Context, state catalog.StateStore) error {
	value, err := json.Marshal(q)
	if err != nil {
		return err
	}
	if _, err := state.UpdateState(ctx, catalog.StateChange{Key: quarantinedKey(q.Dir), Value: value, Expect: catalog.AnyVersion}); err != nil {
		return fmt.Errorf("record the quarantine %s: %w", q.Dir, err)
	}
	return nil
}

// ForgetQuarantined deletes the record of a directory, if there is one.
func ForgetQuarantined(ctx context.Context, state catalog.StateStore, dir string) error {
	if _, err := state.UpdateState(ctx, catalog.StateChange{Key: quarantinedKey(dir), Expect: catalog.AnyVersion, Delete: true}); err != nil {
		return fmt.Errorf("delete the record of the quarantine %s: %w", dir, err)
	}
	return nil
}

// ListQuarantined returns the recorded directories, ordered by chain.
func ListQuarantined(ctx context.Context, state catalog.StateStore) ([]Quarantined, error) {
	records, err := catalog.AllState(ctx, state, statetable.SessionQuarantined)
	if err != nil {
		return nil, fmt.Errorf("list the quarantines: %w", err)
	}
	out := make([]Quarantined, len(records))
	for i := range records {
		if err := statetable.Decode(records[i], &out[i]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

package cleaned

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

const roundKey = statetable.Cleaned + "aborts"

// Step is what a Round waits for.
type Step string

// The steps, in order.
const (
	Idle          Step = ""
	AwaitUploads  Step = "uploads"
	AwaitRewrites Step = "rewrites"
	AwaitSlots    Step = "slots"
	AwaitDisks    Step = "disks"
	AwaitCopies   Step = "copies"
)

// Round is the removal of the aborts that its Fence covers. A deployment has one at a time.
type Round struct {
	Fence
	Step  Step      `json:"step,omitempty"`
	Since time.Time `json:"since"` // when the step began
	// Ends has, by the name of each chain that can have aborted rows, a seq after them.
	Ends map[string]segment.Seq `json:"ends,omitempty"`
	// Cleaned is when the last rewrite was committed, by the later of the catalog's and the auditor's clocks.
	Cleaned time.Time `json:"cleaned,omitzero"`

	Version int64 `json:"-"`
}

// LoadRound makes one query.
func LoadRound(ctx context.Context, state catalog.StateStore) (Round, error) {
	record, err := state.GetState(ctx, roundKey)
	if errors.Is(err, catalog.ErrNotFound) {
		return Round{}, nil
	}
	r := Round{Version: record.Version}
	if err == nil && json.Unmarshal(record.Value, &r) != nil {
		err = fmt.Errorf("%w: state record %q; upgrade this process, or rebuild the catalog", txn.ErrUnreadable, roundKey)
	}
	return r, err
}

// Enter stores the round at its next step. The error is catalog.ErrConflict if another auditor was first.
func (r *Round) Enter(ctx context.Context, state catalog.StateStore, step Step, now time.Time) error {
	switch r.Step, r.Since, r.Request = step, now, 0; step {
	case AwaitUploads, AwaitDisks:
		r.Request = now.UnixNano() + r.Version // a failover can repeat a version, and a clock a time
	case AwaitSlots:
		if now.After(r.Cleaned) {
			r.Cleaned = now
		}
	case Idle:
		r.Ends, r.Cleaned = nil, time.Time{}
	}
	round, _ := json.Marshal(r) // no field can fail to encode
	fence, _ := json.Marshal(r.Fence)
	changes := []catalog.StateChange{
		{Key: roundKey, Value: round, Expect: r.Version},
		{Key: statetable.WitnessAborts, Value: fence, Expect: catalog.AnyVersion},
	}
	earlier, err := state.ListState(ctx, ConfirmationKeys, "", 0)
	if err != nil {
		return err
	}
	for _, c := range earlier.Records {
		changes = append(changes, catalog.StateChange{Key: c.Key, Delete: true, Expect: catalog.AnyVersion})
	}
	records, err := state.UpdateState(ctx, changes...)
	if err == nil {
		r.Version = records[0].Version
	}
	return err
}

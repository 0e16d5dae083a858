package acklevel

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// Level is an acknowledgement level.
type Level string

// The levels, weakest first.
const (
	Local    Level = "local"
	Mirrored Level = "mirrored"
	Shared   Level = "shared"
)

// minimumEvent is the kind of the event that SetMinimum records.
const minimumEvent = "min-ack"

// Valid reports whether l is one of the levels.
func (l Level) Valid() bool { return l == Local || l == Mirrored || l == Shared }

// ReadMinimum returns the minimum.
func ReadMinimum(ctx context.Context, cat catalog.Catalog) (Level, error) {
	r, err := cat.GetState(ctx, statetable.WitnessMinAck)
	if errors.Is(err, catalog.ErrNotFound) {
		return Local, nil
	}
	return Level(r.Value), err
}

// SetMinimum changes the minimum in a journaled catalog, as the operator's choice. After an error it can be called again.
func SetMinimum(ctx context.Context, cat catalog.Catalog, level Level) error {
	before, err := ReadMinimum(ctx, cat)
	if err != nil {
		return err
	}
	return journal.Batch(ctx, func(ctx context.Context) error {
		chosen := catalog.StateChange{Key: statetable.ChosenMinAck, Value: []byte("true"), Expect: catalog.AnyVersion}
		_, err := cat.UpdateState(ctx, append(records(level), chosen)...)
		if err != nil || level == before {
			return err
		}
		return cat.Audit(ctx, minimumEvent, string(level), fmt.Sprint("the minimum acknowledgement was ", before))
	})
}

// RestoreMinimum puts the value of statetable.RebuildMinAck, if any, into effect in a rebuilt catalog.
func RestoreMinimum(ctx context.Context, cat catalog.Catalog, value []byte) error {
	if len(value) == 0 {
		return nil
	}
	return StoreMinimum(ctx, cat, Level(value))
}

// StoreMinimum changes the minimum without recording a choice.
func StoreMinimum(ctx context.Context, cat catalog.Catalog, level Level) error {
	_, err := cat.UpdateState(ctx, records(level)...)
	return err
}

func records(level Level) []catalog.StateChange {
	journaled := catalog.StateChange{Key: statetable.RebuildMinAck, Expect: catalog.AnyVersion, Delete: level == Local}
	if level != Local {
		journaled.Value = []byte(level)
	}
	polled := journaled
	polled.Key = statetable.WitnessMinAck
	return []catalog.StateChange{journaled, polled}
}

package minack

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/forgotten"
	"github.com/strandline/strandline/internal/state/formatlevel"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/statetable"
)

// Level is an acknowledgement level.
type Level string

// The levels, weakest first.
const (
	Local    Level = "local"
	Mirrored Level = "mirrored"
	Shared   Level = "shared"
)

// Valid reports whether l is one of the levels.
func (l Level) Valid() bool { return l == Local || l == Mirrored || l == Shared }

// Read returns the minimum.
func Read(ctx context.Context, cat catalog.Catalog) (Level, error) {
	r, err := catalog.StateOf(cat).GetState(ctx, statetable.WitnessMinAck)
	if errors.Is(err, catalog.ErrNotFound) {
		return Local, nil
	}
	return Level(r.Value), err
}

// Set changes the minimum in a journaled catalog. After an error it can be called again.
// Any level above Local makes releases up to 0.3.0 refuse the catalog, because they would ignore it.
func Set(ctx context.Context, cat catalog.Catalog, level Level) error {
	before, err := Read(ctx, cat)
	if err != nil {
		return err
	}
	err = journal.Batch(ctx, func(ctx context.Context) error {
		if level != Local {
			if err := formatlevel.RaiseTo04(ctx, cat); err != nil {
				return err
			}
		}
		err := store(ctx, cat, level)
		if err != nil || level == before {
			return err
		}
		return cat.Audit(ctx, "min-ack", string(level), fmt.Sprint("the minimum acknowledgement was ", before))
	})
	if errors.Is(err, forgotten.ErrOlderProcess) {
		return errors.New("a process of an older release uses the catalog and would ignore the minimum; upgrade or stop it first")
	}
	return err
}

// Restore puts the value of statetable.RebuildMinAck, if any, into effect in a rebuilt catalog.
// The caller has restored the format level.
func Restore(ctx context.Context, cat catalog.Catalog, value []byte) error {
	if len(value) == 0 {
		return nil
	}
	return store(ctx, cat, Level(value))
}

func store(ctx context.Context, cat catalog.Catalog, level Level) error {
	journaled := catalog.StateChange{Key: statetable.RebuildMinAck, Expect: catalog.AnyVersion, Delete: level == Local}
	if level != Local {
		journaled.Value = []byte(level)
	}
	polled := journaled
	polled.Key = statetable.WitnessMinAck
	_, err := catalog.StateOf(cat).UpdateState(ctx, journaled, polled)
	return err
}

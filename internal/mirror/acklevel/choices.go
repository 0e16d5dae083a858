package acklevel

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// Choices are the settings that an operator has taken out of the default's hands.
type Choices struct {
	Minimum  bool // the stored minimum, or its absence, was chosen
	NoMirror bool
	// LocalWriter means that a writer has run with --ack local and no minimum, which would override it.
	LocalWriter bool
}

// ReadChoices returns the recorded choices.
func ReadChoices(ctx context.Context, cat catalog.Catalog) (c Choices, _ error) {
	page, err := cat.ListState(ctx, statetable.RebuildChosen, "", catalog.MaxPage)
	for _, r := range page.Records {
		switch r.Key {
		case statetable.ChosenMinAck:
			c.Minimum = true
		case statetable.ChosenNoMirror:
			c.NoMirror = true
		case statetable.ChosenLocalWriter:
			c.LocalWriter = true
		}
	}
	return c, err
}

// ChooseMirror records in a journaled catalog whether the operator wants mirroring. Call it before
// mirror.Disable, so that a writer that starts meanwhile does not enable it again.
func ChooseMirror(ctx context.Context, cat catalog.Catalog, on bool) error {
	change := mark(statetable.ChosenNoMirror)
	if on {
		change.Value, change.Delete = nil, true
	}
	return journal.Batch(ctx, func(ctx context.Context) error {
		_, err := cat.UpdateState(ctx, change)
		return err
	})
}

func mark(key string) catalog.StateChange {
	return catalog.StateChange{Key: key, Value: []byte("true"), Expect: catalog.AnyVersion}
}

// record stores every choice, also one that the catalog has, because its journal entry may have failed.
func (c Choices) record(ctx context.Context, cat catalog.Catalog) error {
	var changes []catalog.StateChange
	if c.Minimum {
		changes = append(changes, mark(statetable.ChosenMinAck))
	}
	if c.NoMirror {
		changes = append(changes, mark(statetable.ChosenNoMirror))
	}
	if c.LocalWriter {
		changes = append(changes, mark(statetable.ChosenLocalWriter))
	}
	if len(changes) == 0 {
		return nil
	}
	_, err := cat.UpdateState(ctx, changes...)
	return err
}

// withEvents adds the choices that were made with releases up to 0.6.0, which left only an event.
// It reads all events, so it is only called before a setting changes.
func (c Choices) withEvents(ctx context.Context, cat catalog.Catalog) (Choices, error) {
	var disabled bool
	for after := int64(0); ; {
		events, err := cat.AuditRows(ctx, after, catalog.MaxPage)
		if err != nil {
			return c, err
		}
		if len(events) == 0 {
			c.NoMirror = c.NoMirror || disabled
			return c, nil
		}
		for _, e := range events {
			switch after = e.Seq; e.Kind {
			case minimumEvent:
				c.Minimum = true
			case mirror.EventKind:
				disabled = e.Subject == mirror.EventDisabled
			}
		}
	}
}

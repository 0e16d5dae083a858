package memory

import (
	"bytes"
	"context"

	"github.com/strandline/strandline/catalog"
)

// GetState implements catalog.StateStore.
func (c *Catalog) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	page, err := c.stateRange(ctx, "GetState", key, key, 1)
	return catalog.OneState(key, page, err)
}

// ListState implements catalog.StateStore.
func (c *Catalog) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	first, last := catalog.StateRange(prefix, after)
	return c.stateRange(ctx, "ListState", first, last, limit)
}

func (c *Catalog) stateRange(ctx context.Context, verb, first, last string, limit int) (page catalog.StatePage, err error) {
	err = c.read(ctx, verb, func(t *tx) error {
		var records []catalog.StateRecord
		for key, r := range t.state.from(first) {
			if key > last || len(records) > catalog.StatePageSize(limit) {
				break
			}
			r.Value = bytes.Clone(r.Value)
			records = append(records, r)
		}
		page = catalog.NewStatePage(records, limit, t.now)
		return nil
	})
	return page, err
}

// UpdateState implements catalog.StateStore.
func (c *Catalog) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if err := catalog.ValidateStateChanges(changes); err != nil {
		return nil, err
	}
	out := make([]catalog.StateRecord, len(changes))
	err := c.write(ctx, "UpdateState", func(t *tx) error {
		t.lastState++
		for i, change := range changes {
			stored, exists := t.state.get(change.Key)
			if err := catalog.CompareStateVersion(change, stored.Version); err != nil {
				return err
			}
			out[i] = catalog.StateResult(change, t.lastState, t.now)
			if !change.Delete {
				t.state.set(change.Key, catalog.StateResult(change, t.lastState, t.now))
			} else if exists {
				t.state.del(change.Key)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// Journal implements catalog.StateStore. Only a wrapper has one.
func (*Catalog) Journal() catalog.Journal { return nil }

// Monitor implements catalog.Catalog.
func (*Catalog) Monitor() catalog.Monitor { return nil }

// HasStateTable implements catalog.Catalog.
func (*Catalog) HasStateTable() bool { return true }

package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// LoadPrefix returns the recorded prefix, or "" if there is none yet.
func LoadPrefix(ctx context.Context, state catalog.StateStore) (Prefix, error) {
	r, err := state.GetState(ctx, PrefixKey)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return "", fmt.Errorf("read the topic prefix: %w", err)
	}
	return Prefix(r.Value), nil
}

// PrefixCache remembers the prefix once it is recorded. It is safe for concurrent use.
type PrefixCache struct {
	known   atomic.Pointer[Prefix]
	checked atomic.Pointer[time.Time] // when Expose last looked
}

// Get returns "" until the prefix is known.
func (c *PrefixCache) Get() Prefix {
	if p := c.known.Load(); p != nil {
		return *p
	}
	return ""
}

// Set ignores an empty prefix.
func (c *PrefixCache) Set(p Prefix) {
	if p != "" {
		c.known.Store(new(p))
	}
}

// Load queries the catalog unless the prefix is known.
func (c *PrefixCache) Load(ctx context.Context, state catalog.StateStore) (p Prefix, err error) {
	if p = c.Get(); p == "" {
		p, err = LoadPrefix(ctx, state)
		c.Set(p)
	}
	return p, err
}

const (
	// recheckAfter bounds the queries for rows that only look like those of a partition.
	recheckAfter = time.Second
	checkTimeout = 5 * time.Second
)

// Expose makes the attributes of a partition's row explicit, for output. It queries the catalog only
// for a row that seems to have some. If that fails, the row keeps its stored bytes.
func (c *PrefixCache) Expose(ctx context.Context, state catalog.StateStore, stream string, row *segment.Row) {
	r, numbered := FromRow(*row)
	if !numbered {
		return
	}
	if at := c.checked.Load(); c.Get() == "" && (at == nil || time.Since(*at) >= recheckAfter) {
		ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), checkTimeout)
		defer cancel()
		_, _ = c.Load(ctx, state)
		c.checked.Store(new(time.Now()))
	}
	if c.Get().Has(stream) {
		row.Txn = r.Explicit()
	}
}

// RecordPrefix records want unless there is a prefix already, and returns the effective one. An
// empty want accepts any, and records the default. The error is ErrPrefix if another prefix is
// recorded or streams use this one. Call it inside journal.Batch.
func RecordPrefix(ctx context.Context, cat catalog.Catalog, want Prefix) (Prefix, error) {
	have, err := LoadPrefix(ctx, cat)
	if have == "" && err == nil {
		have = cmp.Or(want, DefaultPrefix)
		if err = have.create(ctx, cat, cat); err != nil {
			// Another writer may have recorded one, and created streams under it.
			if other, _ := LoadPrefix(ctx, cat); other != "" {
				have, err = other, nil
			}
		}
	}
	switch {
	case err != nil:
		return "", err
	case want != "" && want != have:
		return "", fmt.Errorf("%w %q: this deployment stores its topics under %q, which cannot change; remove --kafka-prefix", ErrPrefix, want, have)
	}
	return have, nil
}

func (p Prefix) create(ctx context.Context, cat catalog.Catalog, state catalog.StateStore) error {
	if err := p.Check(); err != nil {
		return err
	}
	var deleted []catalog.Stream
	for after := string(p); strings.HasPrefix(after, string(p)); {
		page, err := cat.Streams(ctx, after, catalog.MaxPage)
		if err != nil {
			return fmt.Errorf("list the streams under %q: %w", p, err)
		}
		after = ""
		for _, s := range page {
			if after = s.Name; strings.HasPrefix(s.Name, string(p)) && !s.Deleted {
				return fmt.Errorf("%w %q: the stream %q already starts with it; choose another with --kafka-prefix", ErrPrefix, p, s.Name)
			}
			if p.Has(s.Name) {
				deleted = append(deleted, s)
			}
		}
	}
	for _, s := range deleted { // their offsets start at 0 too
		if _, err := state.UpdateState(ctx, End{Last: s.Last}.Put(s.Name, catalog.AnyVersion)); err != nil {
			return err
		}
	}
	_, err := state.UpdateState(ctx, catalog.StateChange{Key: PrefixKey, Value: []byte(p)},
		catalog.StateChange{Key: statetable.WitnessTopics, Value: []byte(p), Expect: catalog.AnyVersion},
		catalog.StateChange{Key: statetable.RebuildTopics, Expect: catalog.AnyVersion})
	return err
}

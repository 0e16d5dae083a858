package memory

import (
	"cmp"
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// schemaVersion is what Settings answers: the rows are this build's, always.
const schemaVersion = 4

// Now is the clock that all verbs judge by.
func (c *Catalog) Now(ctx context.Context) (time.Time, error) {
	if err := ctx.Err(); err != nil {
		return time.Time{}, typed("Now", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clock(), catalog.CheckSession(ctx, "Now", c.session)
}

// Settings is what stands.
func (c *Catalog) Settings(ctx context.Context) (out catalog.Settings, err error) {
	err = c.read(ctx, "Settings", func(t *tx) error {
		out = t.stands()
		return out.Initialised()
	})
	return out, err
}

func (t *tx) stands() catalog.Settings {
	s := t.settings
	s.Schema = schemaVersion
	return s
}

// Init names the deployment, once.
func (c *Catalog) Init(ctx context.Context, deployment segment.UUID) (out catalog.Settings, err error) {
	if deployment == (segment.UUID{}) {
		return out, catalog.Invalid("Init", "no deployment id")
	}
	err = c.write(ctx, "Init", func(t *tx) error {
		if t.settings.Deployment == (segment.UUID{}) {
			t.settings.Deployment = deployment
		}
		out = t.stands()
		return nil
	})
	return out, err
}

func (t *tx) Settings() (catalog.Settings, error) { return t.stands(), nil }

func (t *tx) PutMargin(which catalog.SafetyMargin, m catalog.Margin) error {
	*which.Of(&t.settings) = m
	return nil
}

// RegisterAuditor renews one lease, forgets those that ran out, of duties too (a holder
// that was killed gives none back), and counts.
func (c *Catalog) RegisterAuditor(ctx context.Context, id string, lease time.Duration) (live int, err error) {
	if id == "" || lease <= 0 {
		return 0, catalog.Invalid("RegisterAuditor", "id %q, lease %v", id, lease)
	}
	err = c.write(ctx, "RegisterAuditor", func(t *tx) error {
		t.auditor.set(id, nanos(t.now.Add(lease)))
		var over []string
		for k, end := range t.auditor.all() {
			if end <= nanos(t.now) {
				over = append(over, k)
			}
		}
		for _, k := range over {
			t.auditor.del(k)
		}
		t.dropLeases()
		live = t.auditor.n
		return nil
	})
	return live, err
}

func (t *tx) AddEvents(events []catalog.AuditRow) error {
	for _, e := range events {
		t.lastAudit++
		e.Seq, e.Time = t.lastAudit, cmp.Or(e.Time, t.now)
		t.audit.set(e.Seq, e)
		t.expireEvents()
	}
	return nil
}

// Server implements catalog.Catalog.
func (*Catalog) Server() catalog.Server { return catalog.NoServer{} }

// Pool is empty, because there are no connections.
func (*Catalog) Pool() catalog.Pool { return catalog.Pool{} }

// Newer is nil, because there is no schema.
func (*Catalog) Newer() error { return nil }

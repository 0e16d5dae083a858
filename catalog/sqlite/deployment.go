package sqlite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/segment"
)

const settingDeployment = "deployment"

// Now is the clock that all verbs of this database judge by.
func (d *DB) Now(ctx context.Context) (time.Time, error) {
	if err := ctx.Err(); err != nil {
		return time.Time{}, mapError("Now", err)
	}
	if err := catalog.CheckSession(ctx, "Now", d.session); err != nil {
		return time.Time{}, err
	}
	return d.clock(), nil
}

// Settings reads what stands; a deployment of Nil means never initialised.
func (t *tx) Settings() (catalog.Settings, error) {
	out := catalog.Settings{Schema: schemaVersion}
	err := t.query("SELECT name, value, old, effective FROM settings", func(scan column.Scan) error {
		var name string
		var value any
		var old, effective int64
		if err := scan(&name, &value, &old, &effective); err != nil {
			return err
		}
		switch v := value.(type) {
		case []byte:
			if name == settingDeployment && len(v) == len(out.Deployment) {
				copy(out.Deployment[:], v)
				return nil
			}
		case int64:
			if m := out.MarginOf(name); m != nil {
				*m = catalog.Margin{Seeded: true, Value: time.Duration(v), Old: time.Duration(old), Effective: column.At(effective)}
				return nil
			}
		}
		return fmt.Errorf("%w: setting %q does not decode", catalog.ErrCorrupt, name)
	})
	return out, err
}

// Settings is what stands.
func (d *DB) Settings(ctx context.Context) (out catalog.Settings, err error) {
	err = d.read(ctx, "Settings", func(t *tx) (err error) {
		if out, err = t.Settings(); err != nil {
			return err
		}
		return out.Initialised()
	})
	return out, err
}

// Init names the deployment, once.
func (d *DB) Init(ctx context.Context, deployment segment.UUID) (out catalog.Settings, err error) {
	if deployment == (segment.UUID{}) {
		return out, catalog.Invalid("Init", "no deployment id")
	}
	err = d.write(ctx, "Init", func(t *tx) error {
		if err := t.exec("INSERT INTO settings VALUES (?, ?, 0, 0) ON CONFLICT DO NOTHING", settingDeployment, deployment[:]); err != nil {
			return err
		}
		out, err = t.Settings()
		return err
	})
	return out, err
}

// RegisterAuditor renews one lease, forgets those that ran out, of duties too (a holder
// that was killed gives none back), and counts.
func (d *DB) RegisterAuditor(ctx context.Context, id string, lease time.Duration) (live int, err error) {
	if id == "" || lease <= 0 {
		return 0, catalog.Invalid("RegisterAuditor", "id %q, lease %v", id, lease)
	}
	err = d.write(ctx, "RegisterAuditor", func(t *tx) error {
		e1 := t.exec("INSERT INTO auditor VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET lease_end = excluded.lease_end", id, column.Nanos(t.now.Add(lease)))
		e2 := t.exec("DELETE FROM auditor WHERE lease_end <= ?", column.Nanos(t.now))
		e3 := t.exec("DELETE FROM lease WHERE lease_end <= ?", column.Nanos(t.now))
		_, e4 := t.one("SELECT COUNT(*) FROM auditor", nil, &live)
		return errors.Join(e1, e2, e3, e4)
	})
	return live, err
}

func (t *tx) PutMargin(which catalog.SafetyMargin, m catalog.Margin) error {
	return t.exec(`INSERT INTO settings VALUES (?, ?, ?, ?)
 ON CONFLICT (name) DO UPDATE SET value = excluded.value, old = excluded.old, effective = excluded.effective`, which.Name, int64(m.Value), int64(m.Old), column.Nanos(m.Effective))
}

func (t *tx) AddEvents(events []catalog.AuditRow) error {
	for _, e := range events {
		if err := t.exec("INSERT INTO audit (time, kind, subject, detail) VALUES (?, ?, ?, ?)", column.Nanos(cmp.Or(e.Time, t.now)), e.Kind, e.Subject, e.Detail); err != nil {
			return err
		}
	}
	return t.exec("DELETE FROM audit WHERE seq IN ("+streambatch.ExpiredEventsQuery("?1")+")", len(events))
}

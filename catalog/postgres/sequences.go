package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

// Logical replication copies rows but not sequences. A sequence that starts again would repeat
// IDs, and would rank new entries of the recovery journal below old ones.

// sequenceLags returns each sequence, its highest stored value, how far it is below that, and
// whether the role may set it. The arguments are the highest version in the state table, and one
// that is known from elsewhere.
const sequenceLags = `SELECT s::text, coalesce(top, 0), coalesce(top, 0) - coalesce(pg_sequence_last_value(s), 0), has_sequence_privilege(s, 'UPDATE')
	FROM (VALUES
		('marker_version'::regclass, greatest((SELECT max(version) FROM marker), %s, %d)),
		(pg_get_serial_sequence('stream', 'id')::regclass, (SELECT max(id) FROM stream)),
		(pg_get_serial_sequence('object', 'id')::regclass, (SELECT max(id) FROM object)),
		(pg_get_serial_sequence('audit', 'seq')::regclass, (SELECT max(seq) FROM audit))
	) v (s, top) WHERE has_sequence_privilege(s, 'USAGE, SELECT')`

// maxDrawn bounds the values that are drawn to advance a sequence, which takes about a second.
// Drawing needs only USAGE, and cannot move a sequence back under a concurrent process.
const maxDrawn = 2_000_000

type sequenceLag struct {
	name      string
	top, lag  int64
	maySetval bool
}

// sequenceCheck advances the sequences whenever a new connection leads to another database than
// the last one did, so that a process can keep running during a move.
type sequenceCheck struct{ checked atomic.Pointer[string] }

// askDatabase identifies a server and a copy of the catalog in it.
const askDatabase = `SELECT concat_ws(' ', pg_postmaster_start_time(), to_regclass('marker_version')::oid), to_regclass('state') IS NOT NULL`

func (s *sequenceCheck) checkOnConnect(config *pgxpool.Config) {
	prepare := config.AfterConnect
	config.AfterConnect = func(ctx context.Context, c *pgx.Conn) error {
		if err := prepare(ctx, c); err != nil {
			return err
		}
		if err := s.check(ctx, c); codeOf(err) != codeNoTable { // the operation reports a missing catalog
			return err
		}
		return nil
	}
}

func (s *sequenceCheck) check(ctx context.Context, c *pgx.Conn) error {
	var database string
	var hasState bool
	if err := c.QueryRow(ctx, askDatabase, pgx.QueryExecModeExec).Scan(&database, &hasState); err != nil {
		return err
	}
	last := s.checked.Load()
	if last != nil && *last == database {
		return nil
	}
	// Each round trip is a transaction of its own, and none needs the clock.
	t := &tx{ctx: ctx, c: c, begun: true, timed: true}
	if err := t.raiseSequences(hasState, 0); err != nil {
		return err
	}
	if err := t.flush(); err != nil {
		return err
	}
	s.checked.CompareAndSwap(last, &database)
	return nil
}

// repeatedID reports whether a sequence returned an ID that is in use, because it was set back.
func repeatedID(err error) bool {
	var e *pgconn.PgError
	return errors.As(err, &e) && e.Code == codeUnique && slices.Contains([]string{"stream_pkey", "object_pkey", "audit_pkey"}, e.ConstraintName)
}

// RaiseStateVersion makes the versions of all later state changes greater than floor.
func (d *DB) RaiseStateVersion(ctx context.Context, floor int64) error {
	return d.write(ctx, "RaiseStateVersion", func(t *tx) error { return t.raiseSequences(d.hasState.Load(), floor) })
}

// raiseSequences moves every sequence above the values that are stored, and versions above floor.
func (t *tx) raiseSequences(hasState bool, floor int64) error {
	stateVersion := "0"
	if hasState {
		stateVersion = "(SELECT max(version) FROM state)"
	}
	var all []sequenceLag
	err := t.query(fmt.Sprintf(sequenceLags, stateVersion, floor), func(scan column.Scan) error {
		var s sequenceLag
		err := scan(&s.name, &s.top, &s.lag, &s.maySetval)
		all = append(all, s)
		return err
	})
	if err != nil {
		return err
	}
	for _, s := range all {
		switch {
		case s.lag <= 0:
		case s.lag <= maxDrawn:
			t.exec("SELECT max(nextval($1::text::regclass)) FROM generate_series(1, $2::int8)", s.name, s.lag)
		case s.maySetval:
			t.exec("SELECT pg_advisory_xact_lock($1::text::regclass::oid::bigint)", s.name)
			t.exec("SELECT setval($1::text::regclass, $2::int8) WHERE coalesce(pg_sequence_last_value($1::text::regclass), 0) < $2::int8", s.name, s.top)
		default:
			return fmt.Errorf("%w: sequence %s was not copied with the catalog's rows; as the schema's owner, start any writer or auditor once, or run SELECT setval('%[2]s', %d) in that schema",
				catalog.ErrInvalid, s.name, s.top)
		}
	}
	return nil
}

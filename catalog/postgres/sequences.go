package postgres

import (
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/internal/column"
)

// Logical replication copies rows but not sequences. A sequence that starts again would repeat
// IDs, and would rank new entries of the recovery journal below old ones.

// sequenceLags returns each sequence, its highest stored value, how far it is below that, and
// whether the role may set it. The argument is the highest version in the state table.
const sequenceLags = `SELECT s::text, coalesce(top, 0), coalesce(top, 0) - coalesce(pg_sequence_last_value(s), 0), has_sequence_privilege(s, 'UPDATE')
	FROM (VALUES
		('marker_version'::regclass, greatest((SELECT max(version) FROM marker), %s)),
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

// raiseSequences moves every sequence above the values that are stored.
func (t *tx) raiseSequences(hasState bool) error {
	stateVersion := "0"
	if hasState {
		stateVersion = "(SELECT max(version) FROM state)"
	}
	var all []sequenceLag
	err := t.query(fmt.Sprintf(sequenceLags, stateVersion), func(scan column.Scan) error {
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

package column

import (
	"context"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
)

// Table is a table of both databases, with the columns that it has in SQLite.
type Table struct{ Name, Columns string }

// Tables lists what a copy of a catalog consists of. An old catalog may lack the state table.
func Tables() []Table {
	return []Table{
		{"settings", "name, value, old, effective"},
		{"topology", Topologies},
		{"chain", Chains},
		{"term", Terms},
		{"slot", "epoch, shard, id, first, next, bytes, uuid, prev, digest, term, sealed, closed, void, key, owed"},
		{"stream", "name, id, live_epoch, live_seq, last_epoch, last_seq, last_shard, deleted, created, hash"},
		{"object", "id, key, kind, class, revision, generation"},
		{"ref", "stream, epoch, first, last, shard, prev_epoch, prev_seq, object, chunks, offset, stored, raw, codec, crc, sum, rows, row_sum, bytes, min_time, max_time"},
		{"marker", Markers + ", lease_version"},
		{"lease", "duty, id, owner, lease_end"},
		{"intent", Intents},
		{"auditor", "id, lease_end"},
		{"audit", "seq, time, kind, subject, detail"},
		{"state", States},
	}
}

// Width is the number of columns.
func (t Table) Width() int { return strings.Count(t.Columns, ",") + 1 }

// Values scans a row without interpreting it.
func (t Table) Values(scan Scan) ([]any, error) {
	values := make([]any, t.Width())
	targets := make([]any, len(values))
	for i := range values {
		targets[i] = &values[i]
	}
	return values, scan(targets...)
}

// Sink starts the copy of a table, and returns the function that takes its rows. Starting a table
// again discards its rows, so that an export can be retried.
type Sink func(Table) (insert func(values []any) error, _ error)

// Exporter is a catalog that can be copied.
type Exporter interface {
	Session(context.Context) (catalog.Session, error)
	// ExportTables reads all Tables from one snapshot, and returns its time. It needs no write access.
	ExportTables(context.Context, Sink) (time.Time, error)
}

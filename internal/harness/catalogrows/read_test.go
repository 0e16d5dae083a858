//go:build unix

package catalogrows

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// database is a mirroring catalog on a real server.
type database struct {
	testing.TB
	catalog *postgres.DB
	schema  pgserver.Schema
}

func openDatabase(tb testing.TB) *database {
	server := pgserver.Start(tb, pgserver.Options{NoSync: true})
	d := &database{TB: tb, schema: pgserver.Schema{DSN: server.DSN(), Name: "strandline"}}
	var err error
	d.catalog, err = postgres.Open(tb.Context(), postgres.Options{DSN: d.schema.DSN})
	d.must(err)
	tb.Cleanup(func() { d.must(d.catalog.Close()) })
	_, err = d.catalog.Init(tb.Context(), segment.UUID{1})
	d.must(err)
	d.must(d.catalog.Mirror().Enable(tb.Context()))
	return d
}

func (d *database) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d *database) exec(script string) {
	d.Helper()
	conn, err := pgx.Connect(d.Context(), d.schema.DSN)
	d.must(err)
	defer func() { d.must(conn.Close(d.Context())) }()
	_, err = conn.Exec(d.Context(), "SET search_path = strandline; "+script)
	d.must(err)
}

func (d *database) put(changes ...catalog.StateChange) {
	d.Helper()
	_, err := d.catalog.UpdateState(d.Context(), changes...)
	d.must(err)
}

// addEpoch acquires each new chain once, and gives it a last slot that is trimmed.
func (d *database) addEpoch(e segment.Epoch, shards uint32) {
	_, err := d.catalog.EnsureTopology(d.Context(), catalog.Topology{
		Epoch: e, Shards: shards, Class: segment.ClassStandard, Buckets: []string{"standard"}, Settle: true, State: catalog.TopologyOpen,
	})
	d.must(err)
	for shard := range segment.Shard(shards) {
		c := segment.Chain{Epoch: e, Shard: shard}
		_, err := d.catalog.AcquireChain(d.Context(), catalog.Acquire{Chain: c, Owner: segment.UUID{2}, Address: "http://writer-0:8080", Lease: time.Minute})
		d.must(err)
		d.must(d.catalog.Arm(d.Context(), catalog.DutySweep, catalog.ChainID(c), "", 0))
	}
	d.exec(`INSERT INTO slot SELECT epoch, shard, 1, 1, 2, 100, owner, owner, 0, 1, 0, true, false, false, lpad(epoch || '.' || shard, 45)
		FROM chain WHERE trimmed = 1; UPDATE chain SET trimmed = 2, condemned = 2, rewritten = 2, absorbed_end = 2 WHERE trimmed = 1`)
}

func (d *database) census() *Census {
	d.Helper()
	c, err := Read(d.Context(), d.schema)
	d.must(err)
	return c
}

func TestReadFindsPlantedLeaks(t *testing.T) {
	d := openDatabase(t)
	d.addEpoch(1, 3)
	d.put(txn.Range{First: 16, Last: 160, Void: true}.Put(), txn.Range{First: 176, Last: 176, Void: true}.Put(),
		txn.Range{First: 192, Last: 192}.Put(), txn.AbortRecord{Number: 192}.Put())
	d.exec(`UPDATE chain SET trimmed = 1 WHERE shard = 0;
		INSERT INTO intent SELECT 'pack/' || n, 'standard', '', '', '[]', 0, 0, 'condemned', 0 FROM generate_series(1, 3) n`)
	d.must(d.catalog.BurnKey(t.Context(), []string{"pack/1", "pack/2"}))

	healthy := d.census()
	wantFindings(t, healthy)
	for k, want := range map[Kind]int{
		"topology": 1, "chain": 3, "term": 3, "marker sweep": 3, "slot": 1, trimmedSlots: 2, "intent": 1, burnedIntents: 2, lateChecks: 2,
		voidRanges: 1, voidAborts: 1, "state txn/hidden/": 1, "state txn/aborts/": 1,
	} {
		if got := len(healthy.Rows[k]); got != want {
			t.Errorf("%q has %d rows, want %d", k, got, want)
		}
	}

	d.must(d.catalog.Arm(t.Context(), "new-duty", "id", "", 0))
	d.exec(`CREATE TABLE new_table (); INSERT INTO state VALUES ('new/key', NULL, 1, 0); DELETE FROM marker WHERE id = 'pack/1';
		UPDATE marker SET due = due + 3600e9 WHERE id = 'pack/2'; UPDATE state SET updated = updated - 3600e9`)
	wantFindings(t, d.census(), burnedIntents, lateChecks, "marker new-duty", "new_table", "state new/", "state txn/aborts/", "state txn/hidden/")
}

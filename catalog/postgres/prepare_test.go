package postgres

import (
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

func TestSmallReadsTakeOneRoundTrip(t *testing.T) {
	d := newTripper(t)
	for name, read := range map[string]func(){
		"Now":     func() { must(d.Now(t.Context())) },
		"Session": func() { must(d.Session(t.Context())) },
	} {
		d.n = 0
		read()
		if d.n != 1 {
			t.Errorf("%s took %d round trips", name, d.n)
		}
	}
}

// This depends on how the driver treats a batch that it cannot encode.
func TestKnownStatementsArePreparedButNotRun(t *testing.T) {
	ctx := t.Context()
	c := must(openWith(t, Options{}).pool.Acquire(ctx))
	defer c.Release()
	must(c.Exec(ctx, "CREATE TABLE ran (n int)"))
	want := func(n int, from string) {
		t.Helper()
		var got int
		if err := c.QueryRow(ctx, "SELECT count(*) FROM "+from).Scan(&got); err != nil || got != n {
			t.Fatalf("%s has %d rows, want %d: %v", from, got, n, err)
		}
	}
	var known knownStatements
	prepareInserts := func(table string, roundTrip time.Duration) *pgx.Batch {
		b := &pgx.Batch{}
		for i := range prepareAfter {
			b.Queue(fmt.Sprintf("INSERT INTO %s VALUES (%d)", table, i))
		}
		known.add(b)
		if err := known.prepareOn(ctx, c.Conn(), roundTrip); err != nil {
			t.Fatal(err)
		}
		return b
	}
	inserts := prepareInserts("ran", time.Hour)
	want(0, "ran")
	want(prepareAfter, "pg_prepared_statements WHERE statement LIKE 'INSERT INTO ran%'")

	prepareInserts("dropped", 0)
	if err := c.SendBatch(ctx, inserts).Close(); err != nil {
		t.Fatal(err)
	}
	want(prepareAfter, "ran")

	prepareInserts("ran AS overloaded", time.Hour)
	prepareInserts("ran AS overloaded2", time.Hour)
	prepareInserts("ran AS overloaded3", time.Hour)
	want(0, "pg_prepared_statements WHERE statement LIKE 'INSERT INTO ran AS%'")
}

package main

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/segment"
)

// beginTransaction stores an open transaction, without a producer or a coordinator.
func beginTransaction(t *testing.T, dir, id string) {
	t.Helper()
	db, err := sqlite.Open(t.Context(), sqlite.Options{Path: filepath.Join(dir, "catalog.db")})
	if err != nil {
		t.Fatal(err)
	}
	err = txn.Change(t.Context(), db, txn.LaneOf(id), func(_ context.Context, u *txn.Update) error {
		p := txn.Producer{Identity: txn.Identity{ID: id}, Timeout: time.Hour}
		u.Begin(&p)
		p.Topics, p.Groups = []txn.Topic{{Name: "orders", After: map[int32]segment.Pos{0: {}, 2: {}}}}, [][]byte{[]byte(id)}
		u.Put(&p)
		return nil
	})
	if err = errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestTransactionsCommand(t *testing.T) {
	t.Parallel()
	const id = "a/b &\x1b"
	dir := t.TempDir()
	cli(t, "", "topology", "set", "--shards", "1", "--dir", dir).want(t, exitOK)
	check := func(target string) {
		run := func(args ...string) result {
			return cli(t, "", append(append([]string{"transactions"}, args...), target)...)
		}
		beginTransaction(t, dir, id)
		run("list").want(t, exitOK, `a/b &\x1b`, "1h0m0s", "orders")
		run("describe", id).want(t, exitOK, "partitions [0 2]", "Group")
		run("describe", id, "--json").want(t, exitOK, "age_seconds")
		run("abort", "").want(t, exitUsage)
		run("abort", id, "--number", "7").want(t, exitFailed, "no such open transaction")
		run("abort", id).want(t, exitOK, "Aborted")
		run("abort", id).want(t, exitFailed, "transactions list")
		run("list", "--json").wantOut(t, "[]")
		cli(t, "", "events", "--dir", dir).want(t, exitOK, "transaction-abort")
	}
	check("--dir=" + dir)
	check("--server=" + startUp(t, dir).url)
}

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

// beginTransaction stores an open transaction, without a producer or a coordinator.
func beginTransaction(t *testing.T, dir, id string) {
	t.Helper()
	beginWithTimeout(t, dir, id, time.Hour)
}

func beginWithTimeout(t *testing.T, dir, id string, timeout time.Duration) {
	t.Helper()
	db, err := sqlite.Open(t.Context(), sqlite.Options{Path: filepath.Join(dir, "catalog.db")})
	if err != nil {
		t.Fatal(err)
	}
	err = txn.Change(t.Context(), db, txn.LaneOf(id), func(_ context.Context, u *txn.Update) error {
		p := txn.Producer{Identity: txn.Identity{ID: id}, Timeout: timeout}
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
	exercise := func(target string) {
		run := func(args ...string) result {
			return cli(t, "", append(append([]string{"transactions"}, args...), target)...)
		}
		beginTransaction(t, dir, id)
		run("list").want(t, exitOK, `a/b &\x1b`, "1h0m0s", "orders")
		run("describe", id).want(t, exitOK, "partitions [0 2]", "Group")
		run("describe", id, "--json").want(t, exitOK, "age_seconds")
		run("abort", "").want(t, exitUsage)
		run("abort", id, "--number", "7").want(t, exitFailed, "no such open transaction", "open, not 7", "use its number")
		run("abort", id).want(t, exitOK, "Aborted")
		run("abort", id).want(t, exitFailed, "find the transaction", "transactions list")
		run("list", "--json").wantOut(t, "[]")
		cli(t, "", "events", "--dir", dir).want(t, exitOK, "transaction-abort")
	}
	beginWithTimeout(t, dir, "late", -time.Second)
	cli(t, "", "transactions", "list", "--dir", dir).want(t, exitOK, "(overdue)", "transactions abort")
	cli(t, "", "transactions", "abort", "late", "--dir", dir).want(t, exitOK)
	exercise("--dir=" + dir)
	exercise("--server=" + startUp(t, dir).url)
}

func TestCommandsReadCommittedRecords(t *testing.T) {
	t.Parallel()
	const stream = "topics/t/0"
	dir, address := t.TempDir(), testport.Address(t)
	up := startUp(t, dir, "--shards", "1", "--kafka", address)
	run := func(args ...string) result { return cli(t, "", append(args, "--dir", dir)...) }
	run("topics", "create", "t").want(t, exitOK)
	c := newOrdersClient(t, []string{address}, kgo.TransactionalID("id"), kgo.TransactionTimeout(10*time.Minute))
	begin := func(value string) {
		stopOnError(t, c.BeginTransaction())
		// The key makes the batch worth compressing.
		stopOnError(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: make([]byte, 1000), Value: []byte(value)}).FirstErr())
	}
	begin("kept")
	stopOnError(t, c.EndTransaction(t.Context(), kgo.TryCommit))
	begin("dropped")
	stopOnError(t, c.EndTransaction(t.Context(), kgo.TryAbort))
	begin("pending")
	cli(t, "plain\n", "append", stream, "--server", up.url, "--ack", "shared").want(t, exitOK)
	wantWarnings := func(target ...string) {
		for _, read := range [][]string{{"cat", stream}, {"tail", stream, "-n", "1"}, {"cat", "--prefix", "topics/"}, {"scan", "0"}} {
			cli(t, "", append(read, target...)...).want(t, exitOK, "kept", "warning", "open Kafka transaction")
		}
	}
	for _, target := range []string{"--dir=" + dir, "--server=" + up.url} {
		wantWarnings(target)
		cli(t, "", "cat", stream, "--owner", target).wantOut(t, "kept")
		cli(t, "", "cat", stream, target).wantOut(t, "kept")
		cli(t, "", "tail", stream, "-n", "1", target).wantOut(t, "kept")
		cli(t, "", "cat", stream, "--to", "4", target).want(t, exitUnavailable, "transactions list")
	}
	consumed := run("consume", stream, "--name", "c")
	consumed.wantOut(t, "kept")
	consumed.want(t, exitOK, "warning", "open Kafka transaction")
	c.Close()
	up.end(t)
	wantWarnings("--dir", dir)
	wantWarnings("--catalog", "sqlite://"+filepath.Join(dir, "catalog.db"), "--store", "standard=file://"+filepath.Join(dir, "bucket"))
	run("rebuild", "--dry-run").want(t, exitDamage, "Would be undone", "has undone none")

	for seq, outcome := range map[string]string{"1": "committed", "2": "aborted", "3": "open"} {
		var e check.Explanation
		run("explain", stream, seq).want(t, exitOK, "Kafka transaction", outcome)
		stopOnError(t, json.Unmarshal([]byte(run("explain", stream, seq, "--json").out), &e))
		run("inspect", e.Row.Ref.Key, "--rows").want(t, exitOK, `"outcome":"`+outcome)
		cli(t, "", "inspect", e.Row.Ref.Key, "--rows", "--store", "standard=file://"+filepath.Join(dir, "bucket")).want(t, exitOK, `"outcome":"unknown"`)
	}
	run("transactions", "abort", "id").want(t, exitOK)
	run("cat", stream, "--limit", "2").wantOut(t, "kept plain")
	run("consume", stream, "--name", "c").wantOut(t, "plain")
}

func TestTransactionsAbortNeedsOnlyAdmin(t *testing.T) {
	t.Parallel()
	dir, k := t.TempDir(), newKeyring(t, "ops admin", "app append")
	up := startUp(t, dir, "--shards", "1", "--token-file", k.file)
	abort := func(token string, args ...string) result {
		return cli(t, "", append([]string{"transactions", "abort", "id", "--server", up.url, "--token-from", k.from(token)}, args...)...)
	}
	beginTransaction(t, dir, "id")
	if r := abort("app"); r.code == exitOK {
		t.Fatalf("a token without admin: %s", r.out)
	}
	abort("ops", "--number", "7").want(t, exitFailed, "open, not 7")
	abort("ops").want(t, exitOK, "Aborted")
	abort("ops").want(t, exitFailed, "abort the transaction", "no such open transaction")
}

//go:build unix

package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// TestReleasedDataSurvivesACrashInItsMigration lets one more write succeed in each run, until the migration ends.
func TestReleasedDataSurvivesACrashInItsMigration(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for _, release := range releases(t) {
		for _, engine := range []string{"sqlite", "postgres"} {
			t.Run(release+"/"+engine, func(t *testing.T) {
				if release != firstWithBackups { // the last release whose data needs a migration
					effort.Sweep(t)
				}
				t.Parallel()
				writes := 0
				for crashAndRecover(t, release, engine, writes) {
					writes++
				}
				if needed := release != firstWithErasures; needed != (writes > 0) {
					t.Errorf("the migration made %d writes", writes)
				}
			})
		}
	}
}

// crashAndRecover reports whether the migration needed more than so many writes.
func crashAndRecover(t *testing.T, release, engine string, writes int) (crashed bool) {
	passed := t.Run(fmt.Sprint("after ", writes, " writes"), func(t *testing.T) {
		d := openRelease(t, release, engine)
		crashed = d.migrateUntilCrash(t, writes)
		level, version := d.formatLevel(t), d.schemaVersion(t)
		if level >= formatlevel.Oldest {
			d.checkLevel(t, firstWithErasures) // older releases are excluded before anything relies on that
		}

		published := d.Published
		if release != firstRelease { // whose static writer recorded no local rows
			published = published.withoutLocalRows()
		}
		d.checkBucket(t, published)
		if d.formatLevel(t) != level || d.schemaVersion(t) != version {
			t.Error("a read-only open changed the format level")
		}

		n, err := node.Open(t.Context(), d.nodeConfig(), node.ModeWrite)
		stopOnError(t, err)
		stopOnError(t, n.Close())
		d.checkLevel(t, firstWithErasures)
		// The first release has no journal, and only an auditor may start one.
		if got, want := d.journalHasLevel(t), release != firstRelease; got != want {
			t.Errorf("the journal has the level: %t", got)
		}
		if d.migrateUntilCrash(t, 0) {
			t.Error("a completed migration writes again")
		}

		w := d.startWriter(t, filepath.Join(d.dir, "writer"))
		replayCalls(t, w.url, d.Local.Reads, d.Local.Retries, d.Consumers)
		w.end(t)
		d.checkConsistent(t)
	})
	return passed && crashed
}

// migrateUntilCrash fails every write to the catalog and the bucket after the first few.
func (d *dataSet) migrateUntilCrash(t *testing.T, writes int) (crashed bool) {
	t.Helper()
	var tried atomic.Int64
	crashes := func() bool { return tried.Add(1) > int64(writes) }
	d.withNode(t, func(n *node.Node) {
		cat := verbs.Around(n.Direct, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Mutates && crashes() {
				return errors.New("crashed")
			}
			return do(ctx)
		})
		standard := string(segment.ClassStandard)
		store, err := objstore.New(faultstore.Wrap(n.Classes[standard].First().Driver(), func(c faultstore.Call) faultstore.Fault {
			if c.Op == objstore.OpPut && crashes() {
				return faultstore.Fault{Kind: faultstore.Crash, Err: objstore.ErrDenied} // which the store does not retry
			}
			return faultstore.Fault{}
		}), objstore.Config{})
		stopOnError(t, err)
		err = formatlevel.Migrate(t.Context(), cat, objstore.Classes{standard: {store}}, formatlevel.RefuseIfSeen)
		if crashed = tried.Load() > int64(writes); !crashed {
			stopOnError(t, err)
		}
	})
	return crashed
}

// journalHasLevel reports whether a rebuild would find level 0.7.0, and that of an older release would fail.
func (d *dataSet) journalHasLevel(t *testing.T) bool {
	t.Helper()
	files, err := filepath.Glob(d.bucketFile(segment.JournalPrefix + "[0-9a-f]*"))
	stopOnError(t, err)
	found := false
	d.withNode(t, func(n *node.Node) {
		for _, file := range files {
			name := filepath.Base(file)
			body, _, err := n.Classes[string(segment.ClassStandard)].First().ReadAll(t.Context(), segment.JournalPrefix+name[:len(name)-1], journal.MaxRecordBytes)
			stopOnError(t, err)
			record, err := journal.Decode(body)
			stopOnError(t, err)
			hasLevel := slices.ContainsFunc(record.State, func(s journal.State) bool { return string(s.Key) == statetable.RebuildAfter06 })
			found = found || hasLevel && record.Version == 6
		}
		pending, err := catalog.AllState(t.Context(), n.Direct, statetable.Journal+"pending/")
		if err != nil || len(pending) > 0 {
			t.Errorf("%d changes wait for their entry: %v", len(pending), err)
		}
	})
	return found
}

// connectAs06 opens a session that has the locks of release 0.6.0, and is no longer connecting.
func (d *dataSet) connectAs06(t *testing.T) *pgx.Conn {
	t.Helper()
	config, err := pgx.ParseConfig(d.catalog)
	stopOnError(t, err)
	config.RuntimeParams["application_name"] = "strandline"
	conn, err := pgx.ConnectConfig(t.Context(), config)
	stopOnError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	_, err = conn.Exec(t.Context(), "SELECT pg_advisory_lock_shared(1398035020, n) FROM generate_series(1001, 1004) n; SELECT pg_sleep(1.1)")
	stopOnError(t, err)
	return conn
}

func TestAnOlderProcessPreventsTheMigration(t *testing.T) {
	t.Parallel()
	t.Run("until it stops", func(t *testing.T) {
		t.Parallel()
		d := openRelease(t, firstWithBackups, "postgres")
		older := d.connectAs06(t)
		cli(t, "", d.settleArgs()...).want(t, exitFailed, "0.6.0", "docs/guides/upgrading.md")
		cli(t, "", d.args("cat", "large", "--published")...).want(t, exitOK)
		d.checkLevel(t, firstWithBackups)

		stopOnError(t, older.Close(t.Context()))
		cli(t, "", d.settleArgs()...).want(t, exitOK)
		d.checkLevel(t, firstWithErasures)
	})
	t.Run("unless it is forced", func(t *testing.T) {
		t.Parallel()
		d := openRelease(t, firstWithBackups, "postgres")
		d.connectAs06(t)
		cli(t, "", d.args("upgrade", "--yes")...).want(t, exitFailed, "0.6.0")
		d.checkLevel(t, firstWithBackups)
		cli(t, "", d.args("upgrade", "--yes", "--force")...).want(t, exitOK)
		if level := d.formatLevel(t); level != formatlevel.Newest {
			t.Errorf("format level %d", level)
		}
	})
	t.Run("but not a new deployment in its database", func(t *testing.T) {
		t.Parallel()
		d := newDataSet(t, "postgres")
		d.connectAs06(t)
		cli(t, "", d.args("topology", "set", "--shards", "1")...).want(t, exitOK)
		d.checkLevel(t, firstWithErasures)
	})
}

// storeForcedDelete adds the record that rm --force of release 0.6.0 leaves for a killed writer.
func (d *dataSet) storeForcedDelete(t *testing.T, stream string) {
	t.Helper()
	d.withNode(t, func(n *node.Node) {
		row, err := n.Catalog.Chain(t.Context(), segment.Chain{Epoch: 3, Shard: segment.ShardOf(stream, 2)})
		stopOnError(t, err)
		f := stranded.Forced{
			Key: statetable.RebuildForced + stream, State: stranded.Committed, Target: stranded.Name(stream),
			Epoch: 3, Shard: row.Shard, Shards: 2, Term: row.Term, From: row.NextSeq, LeaseEnd: row.LeaseEnd,
		}
		stopOnError(t, f.Store(t.Context(), n.Direct))
	})
}

// The rows on the writer's disk are published only after another process has raised the level.
func TestReleasedForcedDeleteOutlastsTheMigration(t *testing.T) {
	t.Parallel()
	d := openRelease(t, firstWithBackups, "sqlite")
	d.storeForcedDelete(t, "large")
	cli(t, "", d.args("upgrade", "--yes")...).want(t, exitOK)
	cli(t, "", d.args("status", "--json", "--no-objects")...).want(t, exitOK, "forced_deletes")

	w := d.startWriter(t, filepath.Join(d.dir, "writer"))
	cli(t, "", "cat", "large", "--server", w.url).wantOut(t, "")
	cli(t, "", "cat", streamOf(2, segment.ShardOf("large", 2)), "--server", w.url).want(t, exitOK, "unpublished 3")
	if status := cli(t, "", "status", "--json", "--server", w.url).out; strings.Contains(status, "forced_deletes") {
		t.Errorf("the delete is still pending: %s", status)
	}
	w.end(t)
	d.checkConsistent(t)
}

func TestAStaleCatalogIsNotMigrated(t *testing.T) {
	t.Parallel()
	d := openRelease(t, firstWithImports, "sqlite")
	d.withNode(t, func(n *node.Node) {
		stopOnError(t, os.WriteFile(d.bucketFile(segment.WitnessKey()), d.Features.LaterWitness, 0o600))
		if err := formatlevel.Migrate(t.Context(), n.Direct, n.Classes, formatlevel.RefuseIfSeen); !errors.Is(err, catalog.ErrRolledBack) {
			t.Errorf("migration: %v", err)
		}
	})
	if got, want := d.schemaVersion(t), releasedLevels[firstWithImports].sqlite; got != want {
		t.Errorf("schema version %d, want %d", got, want)
	}
}

// TestRollingUpgradeOfAnOldDeployment migrates a deployment of 0.3.0 while a writer of 0.7.0 serves it at level 0.6.0.
func TestRollingUpgradeOfAnOldDeployment(t *testing.T) {
	effort.Upgrade(t)
	t.Parallel()
	released := releasedProgram(t, firstWithErasures)
	for _, engine := range []string{"sqlite", "postgres"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			d := openRelease(t, firstWithTopics, engine)
			w := startProcess(t, released, with(d.writerArgs(filepath.Join(d.dir, "writer")), "--shards", "auto", "--http", testport.Address(t))...)
			waitForShards(t, w.url, 2)
			d.checkLevel(t, firstWithBackups)
			keyed := recordedCall{Method: "POST", Path: "/v1/rows?ack=shared", Header: http.Header{"Idempotency-Key": {"once"}}}
			keyed.Body = `{"stream":"rolled","rows":1}` + "\nbefore\n" + `{"stream":"other","rows":1}` + "\nrow\n"
			keyed.send(t, w.url)
			cli(t, "", with(d.settleArgs(), keepDeletedRows...)...).want(t, exitOK)
			d.checkLevel(t, firstWithErasures)
			if retry := keyed.send(t, w.url); retry.Status != http.StatusOK {
				t.Errorf("a retry across the migration: %+v", retry)
			}
			cli(t, "after\n", "append", "rolled", "--ack", "shared", "--server", w.url).want(t, exitOK)
			stopOnError(t, w.end(syscall.SIGTERM))

			d.useEmptyCatalog(t)
			runProgram(t, released, d.args("rebuild", "--yes", "--assume-stopped")...)
			d.checkLevel(t, firstWithErasures)
			cli(t, "", d.args("cat", "rolled")...).wantOut(t, "before after")
		})
	}
}

func TestOnlyARealRunMigrates(t *testing.T) {
	t.Parallel()
	d := openRelease(t, firstWithTopics, "sqlite")
	for _, args := range [][]string{
		{"salvage", "--all"},
		{"groups", "reset", "g", "--to-earliest"},
		{"retention", "set", "logs/", "--age", "7d"},
		{"rm", "--prefix", "logs/"},
	} {
		cli(t, "", with(args, "--dry-run", "--dir", d.dir)...)
		if d.formatLevel(t) >= formatlevel.Oldest {
			t.Fatalf("%q with --dry-run migrated the deployment", args)
		}
	}
	r := cli(t, "", "salvage", "--all", "--dir", d.dir)
	if d.formatLevel(t) != formatlevel.Oldest || !strings.Contains(r.err, "migrated") {
		t.Errorf("the level is %d after a run that printed %q", d.formatLevel(t), r.err)
	}
}

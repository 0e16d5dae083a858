package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/selftest/livecopy"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/localtier"
)

// ackSettings is what status says about acknowledgements.
type ackSettings struct {
	ack     localtier.Ack
	minimum acklevel.Level
	mirror  bool
	shards  int
	unmet   int
	oneDisk bool
}

// wantAcks starts up, and compares its settings.
func wantAcks(t *testing.T, want ackSettings, dir string, args ...string) {
	t.Helper()
	up := startUp(t, dir, args...)
	defer up.end(t)
	var report health.Report
	stopOnError(t, json.Unmarshal([]byte(cli(t, "", "status", "--json", "--server", up.url).out), &report))
	got := ackSettings{
		ack: report.Shards[0].DefaultAck, minimum: report.MinAck, mirror: report.Mirror != nil && report.Mirror.Enabled,
		shards: len(report.Shards), unmet: len(report.Promise.Unmet), oneDisk: report.Promise.Note != "",
	}
	if got != want {
		t.Errorf("up %v has %+v, want %+v", args, got, want)
	}
	text := cli(t, "", "status", "--server", up.url).out
	if strings.Contains(text, "Warning") || strings.Contains(text, "weaken") != (want.unmet > 0) {
		t.Errorf("status prints:\n%s", text)
	}
}

var (
	oneDirectoryAcks   = ackSettings{ack: localtier.AckLocal, minimum: acklevel.Local, shards: 4, oneDisk: true}
	separateBucketAcks = ackSettings{ack: localtier.AckShared, minimum: acklevel.Local, shards: 1}
	postgresAcks       = ackSettings{ack: localtier.AckMirrored, minimum: acklevel.Mirrored, mirror: true, shards: 4}
)

func storeIn(dir string) []string { return []string{"--store", "standard=file://" + dir} }

func TestDefaultAckOnSQLite(t *testing.T) {
	t.Parallel()
	wantAcks(t, oneDirectoryAcks, t.TempDir())
	inside := t.TempDir()
	wantAcks(t, oneDirectoryAcks, inside, storeIn(inside+"/objects")...)
	wantAcks(t, separateBucketAcks, inside+"/data", storeIn(inside+"/data-bucket")...)

	linked := t.TempDir()
	stopOnError(t, os.Symlink(t.TempDir(), filepath.Join(linked, "bucket")))
	wantAcks(t, separateBucketAcks, linked)
	wantAcks(t, ackSettings{ack: localtier.AckLocal, minimum: acklevel.Local, shards: 1, unmet: 1}, linked, "--ack", "local")
}

func TestANewDeploymentHasTheShardsThatItsFlagsNeed(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{"--shards auto": "1", "--shard-index 0 --shard-count 3": "3", "--shards 0": "4", "--shards 2-5": "6"} {
		tier := shared(t)
		startWriter(t, tier, t.TempDir(), strings.Fields(flags)...).end(t)
		cli(t, "", with([]string{"topology", "show", "--json"}, tier...)...).want(t, exitOK, `"shards": `+want)
	}
}

func TestALostDiskLosesNoRowOnSQLite(t *testing.T) {
	t.Parallel()
	bucket, copied := t.TempDir(), filepath.Join(t.TempDir(), "bucket")
	up := startUp(t, t.TempDir(), storeIn(bucket)...)
	cli(t, "one\ntwo\n", "append", "s", "--server", up.url).want(t, exitOK)
	stopOnError(t, livecopy.Dir(copied, bucket)) // all that survives at this moment
	cli(t, "", with([]string{"cat", "s", "--no-catalog"}, storeIn(copied)...)...).want(t, exitOK, "one\ntwo\n")
}

func TestDefaultAckOnPostgres(t *testing.T) {
	if testing.Short() {
		t.Skip("needs PostgreSQL")
	}
	t.Parallel()
	onPostgres := func(t *testing.T, store []string) []string { return with(store, "--catalog", pgserver.NewDatabase(t)) }
	rebuild := func(t *testing.T, tier []string) []string {
		cli(t, "", with([]string{"rebuild", "--yes", "--assume-stopped"}, tier...)...).want(t, exitOK)
		return tier
	}

	t.Run("created and rebuilt and moved to SQLite", func(t *testing.T) {
		t.Parallel()
		store := storeIn(t.TempDir())
		wantAcks(t, postgresAcks, t.TempDir(), onPostgres(t, store)...)
		rebuilt := rebuild(t, onPostgres(t, store))
		cli(t, "", with([]string{"mirror", "status"}, rebuilt...)...).want(t, exitOK, "is enabled")
		wantAcks(t, postgresAcks, t.TempDir(), rebuilt...)
		dir := t.TempDir()
		rebuild(t, with(store, "--dir", dir))
		wantAcks(t, ackSettings{ack: localtier.AckShared, minimum: acklevel.Local, shards: 4}, dir, store...)
	})
	t.Run("restored from one directory", func(t *testing.T) {
		t.Parallel()
		dir, vault := t.TempDir(), "file://"+t.TempDir()
		wantAcks(t, oneDirectoryAcks, dir)
		cli(t, "", "backup", "run", "--dir", dir, "--to", vault).want(t, exitOK)
		tier := onPostgres(t, storeIn(t.TempDir()))
		cli(t, "", with([]string{"backup", "restore", vault}, tier...)...).want(t, exitOK)
		wantAcks(t, postgresAcks, t.TempDir(), tier...)
	})
	t.Run("a choice of less", func(t *testing.T) {
		t.Parallel()
		store := storeIn(t.TempDir())
		tier := onPostgres(t, store)
		for _, command := range []string{"topology set --shards 4", "mirror disable --yes", "min-ack local", "upgrade --yes"} {
			cli(t, "", with(strings.Fields(command), tier...)...).want(t, exitOK)
		}
		less := ackSettings{ack: localtier.AckLocal, minimum: acklevel.Local, shards: 4, unmet: 2}
		wantAcks(t, less, t.TempDir(), tier...)
		wantAcks(t, less, t.TempDir(), rebuild(t, onPostgres(t, store))...)
	})
	t.Run("--ack local", func(t *testing.T) {
		t.Parallel()
		tier, dir := onPostgres(t, storeIn(t.TempDir())), t.TempDir()
		less := ackSettings{ack: localtier.AckLocal, minimum: acklevel.Local, shards: 4, unmet: 2}
		wantAcks(t, less, dir, with(tier, "--ack", "local")...)
		cli(t, "", with([]string{"upgrade", "--yes"}, tier...)...).want(t, exitOK)
		wantAcks(t, ackSettings{ack: localtier.AckMirrored, minimum: acklevel.Local, mirror: true, shards: 4, unmet: 1}, dir, tier...)
	})
}

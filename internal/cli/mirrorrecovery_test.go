//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/internal/harness/pgserver"
)

// deadMirror is a deployment whose writer died with rows 1.2 to 1.4 of "s" mirrored and unpublished.
type deadMirror struct {
	t        *testing.T
	dir, dsn string
}

// newDeadMirror also mirrors one row of each of the other streams.
func newDeadMirror(t *testing.T, others ...string) *deadMirror {
	if testing.Short() {
		t.Skip("needs PostgreSQL")
	}
	t.Parallel()
	d := &deadMirror{t: t, dir: t.TempDir(), dsn: pgserver.NewDatabase(t)}
	d.run("topology", "set", "--shards", "1").want(t, exitOK)
	d.run("mirror", "enable", "--yes").want(t, exitOK)
	w := startProcess(t, buildBinary(t), d.writer("old", "--segment-age", "1h")...)
	for _, row := range []string{"published", "one", "two", "three"} { // the first opens the gate
		cli(t, row, "append", "s", "--ack", "mirrored", "--server", w.url).want(t, exitOK)
	}
	for _, stream := range others {
		cli(t, "row", "append", stream, "--ack", "mirrored", "--server", w.url).want(t, exitOK)
	}
	if err := w.end(syscall.SIGKILL); err == nil {
		t.Fatal("the writer stopped cleanly")
	}
	return d
}

func (d *deadMirror) args(args ...string) []string {
	return with(args, "--catalog", d.dsn, "--catalog-schema", "logs", "--store", "standard=file://"+filepath.Join(d.dir, "bucket"))
}

func (d *deadMirror) run(args ...string) result { return cli(d.t, "", d.args(args...)...) }

func (d *deadMirror) writer(disk string, args ...string) []string {
	return d.args(with([]string{"writer", "--shards", "0", "--dir", filepath.Join(d.dir, disk), "--http", "127.0.0.1:0"}, args...)...)
}

func (d *deadMirror) corruptRowTwo() {
	conn, err := pgx.Connect(d.t.Context(), d.dsn)
	stopOnError(d.t, err)
	_, err = conn.Exec(d.t.Context(), "UPDATE logs.mirror SET data = data || 'x' WHERE first = 3")
	stopOnError(d.t, firstOf(err, conn.Close(d.t.Context())))
}

func (d *deadMirror) wantRows(want string) {
	d.t.Helper()
	r := d.run("cat", "s")
	if r.want(d.t, exitOK); strings.Join(strings.Fields(r.out), " ") != want {
		d.t.Errorf("rows %q, want %q", r.out, want)
	}
}

func TestAcceptMirrorLoss(t *testing.T) {
	d := newDeadMirror(t)
	d.run("status").want(t, exitOK, "Mirroring is on", "3 mirrored")
	d.run("fsck").want(t, exitOK)
	d.run("accept-loss", "--mirror", "--yes").want(t, exitOK, "Nothing was changed")
	d.run("accept-loss", "--mirror", "key").want(t, exitUsage, "--mirror")

	d.corruptRowTwo()
	d.run("accept-loss", "--mirror", "--yes").want(t, exitFailed, "lease")
	cli(t, "", d.writer("new", "--steal")...).want(t, exitDamage, "accept-loss --mirror")
	d.run("status").want(t, exitOK, "halted", "accept-loss --mirror")
	d.run("fsck").want(t, exitDamage, "next: restore the mirror key", "accept-loss --mirror")
	d.run("accept-loss", "--mirror").want(t, exitUsage, "1.3 to 1.4", "--yes")
	d.run("accept-loss", "--mirror", "--dry-run", "--yes", "--json").want(t, exitOK, `"kept_rows": 1`, `"accepted": false`)
	d.run("accept-loss", "--mirror", "--yes").want(t, exitOK, "2 rows deleted")
	d.run("events").want(t, exitOK, "loss", "1.3 to 1.4")

	start(t, d.writer("new")...).end(t)
	d.wantRows("published one")
	d.run("fsck").want(t, exitOK)
}

func TestReshardPublishesADeadWritersMirroredRows(t *testing.T) {
	d := newDeadMirror(t)
	d.run("topology", "set", "--shards", "2", "--drain", "1s").want(t, exitOK, "only ack=local")
	d.wantRows("published one two three")
}

func TestRebuildPublishesMirroredRows(t *testing.T) {
	d := newDeadMirror(t)
	files, err := filepath.Glob(filepath.Join(d.dir, "bucket/meta/mirror/*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("keys %v: %v", files, err)
	}
	key := "meta/mirror/" + strings.TrimSuffix(filepath.Base(files[0]), "@")
	secret, err := os.ReadFile(files[0])
	stopOnError(t, err)
	shown := d.run("inspect", key)
	if shown.want(t, exitOK, "not shown"); strings.Contains(shown.out, string(secret[8:16])) {
		t.Error("inspect printed a key")
	}
	d.run("explain", key).want(t, exitOK, "mirror key")

	d.run("rebuild", "--yes", "--assume-stopped").want(t, exitOK, "4 rows")
	d.wantRows("published one two three")
	d.run("mirror", "status", "--json").want(t, exitOK, `"enabled": true`)
}

func TestOldDiskEndsAHaltedTakeover(t *testing.T) {
	d := newDeadMirror(t)
	d.corruptRowTwo()
	cli(t, "", d.writer("new", "--steal")...).want(t, exitDamage)
	start(t, d.writer("old", "--steal")...).end(t)
	d.wantRows("published one two three")
}

func TestCommandsSeeADeadWritersMirroredRows(t *testing.T) {
	d := newDeadMirror(t, "new")
	for _, args := range [][]string{{"s", "3"}, {"s", "e1.t1.4"}, {"new", "5"}, {"new", "first"}, {"new", "last"}} {
		d.run(with([]string{"explain", "--json"}, args...)...).want(t, exitOK, `"situation": "live"`, "meta/mirror/")
	}
	d.run("explain", "--json", "s", "5").want(t, exitOK, `"situation": "beyond-tip"`)
	d.run("explain", "new", "4").want(t, exitFailed)

	d.run("streams").wantOut(t, "STREAM LIVE FROM LAST STATE new start 1.5 live s start 1.4 live")
	d.run("streams", "--long").want(t, exitOK, "new", "1.5")

	d.run("rm", "--prefix", "ne", "--yes").want(t, exitFailed, "nothing was deleted", "--force")
	d.run("rm", "--prefix", "ne", "--yes", "--force").want(t, exitOK, "Deleted 1 stream")
	d.wantRows("published one two three")
}

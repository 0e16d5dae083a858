package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
)

// appendAndUpload publishes a slot with one row per listed stream.
func appendAndUpload(t *testing.T, dir, payload string, streams ...string) {
	db, err := strandline.Open(t.Context(), strandline.Options{Dir: dir, Shards: 1})
	stopOnError(t, err)
	for _, stream := range streams {
		_, err := db.Append(t.Context(), stream, []byte(payload))
		stopOnError(t, err)
	}
	stopOnError(t, db.Close())
}

// bucketAndBackup returns a data directory without its catalog, and a backup that lacks the last row of logs/a.
func bucketAndBackup(t *testing.T) (dir, backupURL string) {
	dir, backupURL = t.TempDir(), "file://"+t.TempDir()
	appendAndUpload(t, dir, "one", "logs/a", "other")
	cli(t, "", "backup", "run", "--dir", dir, "--to", backupURL).want(t, exitOK)
	appendAndUpload(t, dir, "two", "logs/a")
	stopOnError(t, os.Remove(filepath.Join(dir, "catalog.db")))
	return dir, backupURL
}

func TestCommandsWithoutCatalog(t *testing.T) {
	t.Parallel()
	dir, backupURL := bucketAndBackup(t)
	scratch, config := filepath.Join(dir, "bucket", "@tmp"), filepath.Join(dir, "settings.yaml")
	stopOnError(t, os.RemoveAll(scratch))
	stopOnError(t, os.WriteFile(config, []byte("catalog: invalid\nserver: invalid\nbackup:\n  run:\n    to: "+backupURL+"\n"), 0o600))
	store := "standard=file://" + filepath.Join(dir, "bucket")
	ofBucket := func(args string) result {
		return cli(t, "", with(strings.Fields(args), "--no-catalog", "--store", store, "--config", config)...)
	}
	ofBackup := func(args string) result {
		return cli(t, "", with(strings.Fields(args), "--backup", backupURL, "--config", config)...)
	}
	all := ofBucket("cat logs/a")
	all.wantOut(t, "one two")
	all.want(t, exitOK, "complete as of")
	all.wantNot(t, "warning")
	ofBucket("tail -n 1 logs/a").wantOut(t, "two")
	ofBucket("cat --prefix logs/ --json").want(t, exitOK, "two", `{"as_of":`)
	ofBucket("scan 0").want(t, exitOK, "other\tone", "logs/a\ttwo")
	ofBucket("streams --json").want(t, exitOK, "other", `"as_of": `)
	ofBucket("fsck --deep").want(t, exitOK, "3 rows")
	ofBucket("cat absent").want(t, exitFailed, "no such stream as of")
	ofBucket("cat logs/a --after e2.t1.1").want(t, exitUsage, "newer")
	ofBackup("cat logs/a").wantOut(t, "one")
	ofBackup("cat logs/a --at 1h").want(t, exitFailed, "no such snapshot")
	ofBackup("fsck").want(t, exitOK, "2 rows")
	if fileExists(scratch) {
		t.Error("a read created a directory in the bucket")
	}

	for args, want := range map[string]string{
		"cat s --follow": "--follow", "streams --server invalid": "--server", "scan 0 --catalog invalid": "--catalog",
		"cat s --at 1h": "--backup", "cat s --backup=": "empty", "fsck --settled": "--settled", "consume s": "--after",
	} {
		ofBucket(args).want(t, exitUsage, want)
	}
	cli(t, "", "cat", "s", "--store", store).want(t, exitUsage, "--no-catalog")
	cli(t, "", "streams", "--dir", dir).want(t, exitFailed, "--no-catalog")
}

// afterIndexing is a standard error that calls a function when the moment is printed.
type afterIndexing struct {
	lockedBuffer
	do func()
}

func (w *afterIndexing) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("complete as of")) {
		w.do()
	}
	return w.lockedBuffer.Write(p)
}

func TestDeleteDuringAReadWithoutCatalog(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the store's retries")
	}
	t.Parallel()
	dir, _ := bucketAndBackup(t)
	slots, err := filepath.Glob(filepath.Join(dir, "bucket", "seg", "*"))
	stopOnError(t, err)
	newest, moved := slots[len(slots)-1], filepath.Join(dir, "moved")
	for args, want := range map[string]string{"cat logs/a": "--after 1.1", "scan 0": "--after 1.2", "tail logs/a": "again", "cat --prefix logs/": "again"} {
		stderr := &afterIndexing{do: func() { stopOnError(t, os.Rename(newest, moved)) }}
		code := run(t.Context(), with(strings.Fields(args), "--no-catalog", "--dir", dir), streams{in: strings.NewReader(""), out: io.Discard, err: stderr})
		if code != exitUnavailable || !strings.Contains(stderr.String(), want) {
			t.Errorf("%s exited with %d: %s", args, code, stderr)
		}
		stopOnError(t, os.Rename(moved, newest))
	}
}

func TestLibraryWithoutCatalog(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	dir, backupURL := bucketAndBackup(t)
	open := func(o strandline.Options) *strandline.DB {
		db, err := strandline.Open(ctx, o)
		stopOnError(t, err)
		t.Cleanup(func() { stopOnError(t, db.Close()) })
		return db
	}
	want := func(rows iter.Seq2[client.Row, error], wantText string, wantErr error) {
		t.Helper()
		var text string
		var last error
		for row, err := range rows {
			text, last = text+string(row.Payload), err
		}
		if text != wantText || !errors.Is(last, wantErr) {
			t.Errorf("read %q and %v, want %q and %v", text, last, wantText, wantErr)
		}
	}
	var whole client.ReadOptions
	old := open(strandline.Options{ReadOnly: true, Backup: backupURL})
	db := open(strandline.Options{ReadOnly: true, NoCatalog: true, Dir: dir, Prefix: "logs/"})
	if old.AsOf().IsZero() || !db.AsOf().After(old.AsOf()) {
		t.Errorf("the backup is as of %s, and the bucket as of %s", old.AsOf(), db.AsOf())
	}
	want(old.Rows(ctx, "logs/a", whole), "one", nil)
	want(db.Client().PrefixRows(ctx, "logs/", whole), "onetwo", nil)
	want(db.Client().PrefixRows(ctx, "l", whole), "", client.ErrConfig)
	readers := []func(context.Context, string, client.ReadOptions) iter.Seq2[client.Row, error]{db.Rows, db.Client().Rows}
	for _, read := range readers {
		want(read(ctx, "logs/a", whole), "onetwo", nil)
		want(read(ctx, "other", whole), "", client.ErrConfig)
		want(read(ctx, "logs/a", client.ReadOptions{Follow: true}), "", client.ErrConfig)
	}
	stopOnError(t, os.RemoveAll(filepath.Join(dir, "bucket", "seg")))
	want(db.Rows(ctx, "logs/a", whole), "", strandline.ErrOutdated)
	want(db.Client().Rows(ctx, "logs/a", whole), "", client.ErrUnavailable)

	for option, o := range map[string]strandline.Options{
		"NoCatalog": {Dir: dir, ReadOnly: true}, "ReadOnly": {Dir: dir, NoCatalog: true}, "Stores": {ReadOnly: true, NoCatalog: true},
		"At": {Dir: dir, At: time.Now()}, "Prefix": {Dir: dir, Prefix: "p"}, "Backup": {Dir: dir, ReadOnly: true, Backup: backupURL},
	} {
		if _, err := strandline.Open(ctx, o); err == nil || !strings.Contains(err.Error(), "Options."+option) {
			t.Errorf("got %v, want an error that names %s", err, option)
		}
	}
}

func TestMarkedLossFailsOnlyTheReadsAcrossIt(t *testing.T) {
	t.Parallel()
	dir, backupURL := t.TempDir(), "file://"+t.TempDir()
	run := func(line string) result { return cli(t, "", strings.Fields(line)...) }
	appendAndUpload(t, dir, "a", "s")
	appendAndUpload(t, dir, "b", "s")
	slots, err := filepath.Glob(filepath.Join(dir, "bucket", "seg", "*"))
	stopOnError(t, err)
	appendAndUpload(t, dir, "c", "s")
	stopOnError(t, errors.Join(os.Remove(slots[len(slots)-1]), os.Remove(filepath.Join(dir, "catalog.db"))))
	run("fsck --json --no-catalog --dir "+dir).want(t, exitDamage, `"verdict": "damage"`)
	run("rebuild --yes --assume-stopped --dir "+dir).want(t, exitDamage)
	run("fsck --no-catalog --dir "+dir).want(t, exitDamage, "Not accepted")
	run("accept-loss --rebuild --yes --dir "+dir).want(t, exitOK)
	run("backup run --to "+backupURL+" --dir "+dir).want(t, exitOK)
	for _, source := range []string{" --no-catalog --dir " + dir, " --backup " + backupURL} {
		run("cat s --from 1.3"+source).wantOut(t, "c")
		run("cat s"+source).want(t, exitDamage, "lost")
		run("scan 0 --epoch 1"+source).want(t, exitDamage, "lost")
		run("streams"+source).want(t, exitOK)
		run("fsck --deep --json"+source).want(t, exitOK, `"verdict": "clean"`)
	}
}

func TestInheritedFollowAndOwnerNeedTheCatalog(t *testing.T) {
	t.Setenv("STRANDLINE_NO_CATALOG", "true")
	for _, variable := range []string{"STRANDLINE_FOLLOW", "STRANDLINE_OWNER"} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, "true")
			cli(t, "", "cat", "s", "--dir", t.TempDir()).want(t, exitUsage, variable, "--no-catalog")
		})
	}
}

func TestIndexProgressShowsEveryRestart(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	progress := indexProgress(&out)
	progress(bucketindex.StepRestart, 0, 0)
	progress(bucketindex.StepRestart, 0, 0)
	if strings.Count(out.String(), "auditor") != 2 {
		t.Errorf("the progress was %q", out.String())
	}
}

func TestOpenTransactionNeedsALaterSnapshot(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	a := &app{asOf: "2026-05-01T12:00:00Z"}
	a.err = &out
	a.warnIncomplete(errStoppedAtTransaction)
	if !strings.Contains(out.String(), "later snapshot") {
		t.Errorf("the warning was %q", out.String())
	}
}

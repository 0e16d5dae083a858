package cli

import (
	"context"
	"database/sql"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// copyBucket returns a data directory that holds a copy of the site's bucket and no catalog.
func (s *rebuildSite) copyBucket() string {
	dir := s.t.TempDir()
	stopOnError(s.t, os.CopyFS(dir+"/bucket", os.DirFS(s.dir+"/bucket")))
	return dir
}

func TestInheritedSettingsDoNotSilentlyOverrideDir(t *testing.T) {
	live := newRebuildSite(t, "", "bucket")
	backup, before := live.copyBucket(), live.objects()
	file := filepath.Join(t.TempDir(), "settings.yaml")
	stopOnError(t, os.WriteFile(file, []byte("store: ["+live.store+"]\n"), 0o600))
	rebuildBackup := []string{"rebuild", "--yes", "--assume-stopped", "--dir", backup}
	cli(t, "", with(rebuildBackup, "--config", file)...).want(t, exitUsage, backup, file)

	t.Setenv("STRANDLINE_STORE", live.store)
	t.Setenv("STRANDLINE_CATALOG", live.catalog)
	cli(t, "", rebuildBackup...).want(t, exitUsage, backup, "STRANDLINE_STORE")
	cli(t, "", with(rebuildBackup, "--dry-run")...).want(t, exitUsage, backup, "STRANDLINE_STORE")
	if !maps.Equal(before, live.objects()) {
		t.Fatal("the live bucket was changed")
	}
	cli(t, "", "fsck", "--dir", backup).want(t, exitOK, "warning", backup, "STRANDLINE_STORE")

	for _, args := range [][]string{nil, {"--dir", live.dir}, {"--dir", t.TempDir()}, {"--dir", backup, "--store", live.store}} {
		r := cli(t, "", with([]string{"rebuild", "--yes", "--assume-stopped"}, args...)...)
		r.want(t, exitOK, live.store, live.catalog)
		r.lacks(t, "is not used")
	}

	reader := start(t, "reader")
	defer reader.end(t)
	t.Setenv("STRANDLINE_SERVER", reader.url)
	cli(t, "", "cat", "a", "--dir", live.dir).want(t, exitOK, "warning", "STRANDLINE_SERVER")
}

func TestRebuildOfAMissingDirDoesNotSuggestANewDeployment(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "missing")
	r := cli(t, "", "rebuild", "--dir", dir)
	r.want(t, exitFailed, dir, "--store")
	r.lacks(t, "strandline up")
}

func TestRestoredBucketWithAndWithoutTheCatalog(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	kept, alone := s.copyBucket(), s.copyBucket()
	w := start(t, s.args("writer", "--dir", t.TempDir())...)
	cli(t, "later\n", "append", "a", "--ack", "shared", "--server", w.url).want(t, exitOK)
	w.end(t)
	s.run("rm", "b").want(t, exitOK)

	s.store = "standard=file://" + kept + "/bucket"
	s.rebuild().want(t, exitDamage, `Missing: stream "a"`)
	s.run("cat", "b").lacks(t, "row\n")

	cli(t, "", "rebuild", "--yes", "--assume-stopped", "--dir", alone).want(t, exitOK)
	cli(t, "", "cat", "b", "--dir", alone).want(t, exitOK, "row\n")
}

func TestCommandsRefuseACatalogThatLacksSlots(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	w := start(t, s.args("writer", "--dir", t.TempDir())...)
	appendRow := func() { cli(t, "more\n", "append", "a", "--ack", "shared", "--server", w.url).want(t, exitOK) }
	appendRow()
	db, err := sql.Open("sqlite", "file:"+s.dir+"/catalog.db?_pragma=busy_timeout(60000)")
	stopOnError(t, err)
	_, err = db.ExecContext(t.Context(), "VACUUM INTO ?", s.dir+"/backup.db")
	stopOnError(t, err)
	stopOnError(t, db.Close())
	appendRow()
	appendRow()
	w.end(t)
	s.loseCatalog()
	stopOnError(t, os.Rename(s.dir+"/backup.db", s.dir+"/catalog.db"))

	for _, args := range [][]string{
		{"rm", "a"},
		{"rm", "a", "--purge"},
		{"rm", "--prefix", "a", "--yes"},
		{"trim", "a", "2"},
		{"trim", "a", "1.2"},
		{"trim", "a", "--before", "1ms"},
		{"consume", "a", "--name", "c"},
		{"cursors", "reset", "a", "c", "--to", "end"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second) // ends a command that keeps retrying
		var errs strings.Builder
		code := run(ctx, s.args(args...), streams{in: strings.NewReader(""), out: io.Discard, err: &errs})
		if text := errs.String(); code == exitOK || ctx.Err() != nil || !strings.Contains(text, "strandline rebuild") || strings.Contains(text, "may have") {
			t.Errorf("%v: exit %d, %v: %s", args, code, ctx.Err(), text)
		}
		cancel()
	}
	s.rebuild().want(t, exitOK)
	s.run("cat", "a").want(t, exitOK, "row\nmore\nmore\nmore\n")
}

package main

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
)

func TestReadsNameTheEarlierEpoch(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	direct := func(args string) result { return cli(t, "", with(strings.Fields(args), "--dir", dir)...) }
	db, err := strandline.Open(t.Context(), strandline.Options{Dir: dir, Shards: 2})
	stopOnError(t, err)
	_, err = db.Append(t.Context(), "s", []byte("a"), []byte("b"), []byte("c"))
	stopOnError(t, errors.Join(err, db.Close()))
	direct("topology set --shards 1").want(t, exitOK)
	direct("cat s --from 3").want(t, exitUsage, "1.3")
	direct("cat s --from 1.3").wantOut(t, "c")
	direct("cat s --from 3 --no-catalog").want(t, exitOK, "warning", "2.3")
	direct("scan 5").want(t, exitUsage, "--epoch")
	direct("scan 0").want(t, exitOK, "warning", "--epoch 1")
	direct("scan 0 --epoch 2").wantNot(t, "warning")
	direct("cursors reset s c --to 3").want(t, exitUsage, "1.3 for epoch 1")
	direct("explain s 2").want(t, exitOK, "1.2 for")

	log := &lockedBuffer{}
	db, err = strandline.Open(t.Context(), strandline.Options{Dir: dir, ReadOnly: true, Logger: slog.New(slog.NewTextHandler(log, nil))})
	stopOnError(t, err)
	for from, want := range map[string]error{"3": client.ErrInvalid, "1": nil} {
		var last error
		for _, err := range db.Rows(t.Context(), "s", strandline.ReadOptions{From: from}) {
			last = err
		}
		if !errors.Is(last, want) {
			t.Errorf("the library's read from %s ended with %v", from, last)
		}
	}
	stopOnError(t, db.Close())
	if !strings.Contains(log.String(), "1.1 for epoch 1") {
		t.Errorf("the library logged %q", log.String())
	}

	up := startUp(t, dir, "--segment-age", "1h")
	served := func(args string) result { return cli(t, "", with(strings.Fields(args), "--server", up.url)...) }
	cli(t, "d\n", "append", "s", "--server", up.url).want(t, exitOK)
	served("scan 5").want(t, exitFailed, "--epoch", "no-such-stream")
	for _, read := range []func(string) result{direct, served} {
		read("cat s --from 3 --follow").want(t, exitUsage, "1.3")
		read("scan 0 --follow --limit 1").want(t, exitOK, "s\td", "--epoch 1")
		followed := read("cat s --from 1 --follow --limit 1")
		followed.wantOut(t, "d")
		followed.want(t, exitOK, "warning", "1.1")
	}
	cold := cli(t, "", "cat", "s", "--catalog", "sqlite://"+filepath.Join(dir, "catalog.db"), "--store", "standard=file://"+filepath.Join(dir, "bucket"))
	cold.wantOut(t, "a b c")
	cold.want(t, exitOK, "--server")
}

func TestOldSeqThatSkipsNewRowsWarnsWithoutTheOwner(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	appendAndUpload(t, dir, "old", "s", "other", "other")
	stopOnError(t, os.Remove(filepath.Join(dir, "catalog.db")))
	cli(t, "", "rebuild", "--yes", "--assume-stopped", "--dir", dir).want(t, exitOK)
	up := startUp(t, dir)
	cli(t, "new\n", "append", "s", "--ack", "shared", "--server", up.url).want(t, exitOK)
	for _, source := range []string{"--catalog=sqlite://" + filepath.Join(dir, "catalog.db"), "--no-catalog"} {
		read := []string{"cat", "s", source, "--store", "standard=file://" + filepath.Join(dir, "bucket"), "--from"}
		cli(t, "", with(read, "4")...).want(t, exitOK, "warning", "from 2.1")
		cli(t, "", with(read, "2.4")...).wantNot(t, "warning")
	}
}

package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
)

func TestBarePositionsAreRefusedAfterAReshard(t *testing.T) {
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
	direct("cat s --from 3 --no-catalog").want(t, exitUsage, "2.3")
	direct("scan 5").want(t, exitUsage, "--epoch")
	direct("scan 0").want(t, exitUsage, "--epoch 1", "--epoch 2")
	direct("cat s --to 2").want(t, exitUsage, "1.2", "2.2")
	direct("scan 0 --epoch 2").want(t, exitOK)
	direct("cursors reset s c --to 3").want(t, exitUsage, "1.3 for epoch 1")
	direct("explain s 2").want(t, exitUsage, "1.2 for")

	db, err = strandline.Open(t.Context(), strandline.Options{Dir: dir, ReadOnly: true})
	stopOnError(t, err)
	for from, want := range map[string]error{"3": client.ErrInvalid, "1": client.ErrInvalid, "1.1": nil} {
		var last error
		for _, err := range db.Rows(t.Context(), "s", strandline.ReadOptions{From: from}) {
			last = err
		}
		if !errors.Is(last, want) {
			t.Errorf("the library's read from %s ended with %v", from, last)
		}
	}
	stopOnError(t, db.Close())

	up := startUp(t, dir, "--segment-age", "1h")
	served := func(args string) result { return cli(t, "", with(strings.Fields(args), "--server", up.url)...) }
	cli(t, "d\n", "append", "s", "--server", up.url).want(t, exitOK)
	served("scan 5").want(t, exitUsage, "invalid-request")
	for _, read := range []func(string) result{direct, served} {
		read("scan 5").want(t, exitUsage, "no shard 5", "--epoch")
		read("scan 5 --follow").want(t, exitUsage, "no shard 5", "--epoch")
		read("scan 5 --epoch 1").want(t, exitUsage, "no shard 5")
		read("cat s --from 3 --follow").want(t, exitUsage, "1.3")
		read("scan 0 --follow --limit 1").want(t, exitUsage, "--epoch 1")
		read("scan 0 --epoch 2 --follow --limit 1").want(t, exitOK, "s\td")
		read("cat s --from 1 --follow --limit 1").want(t, exitUsage, "1.1")
		read("cat s --from 2.1 --follow --limit 1").wantOut(t, "d")
	}
	served("trim s 1.2").want(t, exitOK)
	for _, seq := range []string{"1", "2"} { // 1.1 is already deleted, but 2.1 would delete the rest of epoch 1
		served("trim s "+seq).want(t, exitUsage, "1."+seq, "2."+seq)
	}
	served("cat s").wantOut(t, "b c d")
	served("trim s 2.1").want(t, exitOK)
	served("cat s --from 1").wantOut(t, "d")
	served("trim s 2").want(t, exitOK)
}

func TestOldSeqThatSkipsNewRowsIsRefusedWithoutTheOwner(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	appendAndUpload(t, dir, "old", "s", "other", "other")
	stopOnError(t, os.Remove(filepath.Join(dir, "catalog.db")))
	cli(t, "", "rebuild", "--yes", "--assume-stopped", "--dir", dir).want(t, exitOK)
	up := startUp(t, dir)
	cli(t, "new\n", "append", "s", "--ack", "shared", "--server", up.url).want(t, exitOK)
	for _, source := range []string{"--catalog=sqlite://" + filepath.Join(dir, "catalog.db"), "--no-catalog"} {
		read := []string{"cat", "s", source, "--store", "standard=file://" + filepath.Join(dir, "bucket"), "--from"}
		cli(t, "", with(read, "4")...).want(t, exitUsage, "1.4", "2.4")
		cli(t, "", with(read, "2.4")...).want(t, exitOK)
	}
}

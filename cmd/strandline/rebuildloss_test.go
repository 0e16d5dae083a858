//go:build unix

package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRebuildLossIsReportedUntilAccepted(t *testing.T) {
	t.Parallel()
	s := newRebuildSite(t, "", "bucket")
	slots := func() []string {
		files, err := filepath.Glob(s.dir + "/bucket/seg/*@")
		stopOnError(t, err)
		return files
	}
	w := start(t, s.args("writer", "--dir", t.TempDir())...)
	appendTo := func(stream string) {
		cli(t, "row\n", "append", stream, "--ack", "shared", "--server", w.url).want(t, exitOK)
	}
	appendTo("a")
	first := len(slots())
	appendTo("orders")
	appendTo("a")
	lost := slots()[first:]
	appendTo("a")
	w.end(t)
	for _, file := range lost {
		stopOnError(t, os.Remove(file))
	}
	s.loseCatalog()
	s.rebuild().want(t, exitDamage, "accept-loss --rebuild")
	s.run("rm", "a").want(t, exitOK)
	s.run("rm", "b").want(t, exitOK)
	s.run("cat", "orders").want(t, exitDamage, "accept-loss --rebuild")

	w = start(t, s.args("writer", "--dir", t.TempDir())...)
	defer w.end(t)
	appendTo("orders")
	reads := [][]string{{"cat", "orders"}, {"cat", "orders", "--follow", "--limit", "1"}, {"consume", "orders", "--name", "c", "--limit", "1"}, {"cat", "--prefix", "ord"}}
	served := func(args ...string) result { return cli(t, "", with(args, "--server", w.url)...) }
	for _, read := range reads {
		served(read...).want(t, exitDamage, "accept-loss --rebuild")
	}
	served("cat", "orders", "--from", "2.1").wantOut(t, "row")
	s.run("scan", "0", "--epoch", "1").want(t, exitDamage, "any stream")
	s.run("fsck").want(t, exitDamage, "accept-loss --rebuild")
	s.run("status").want(t, exitOK, "accept-loss --rebuild")

	s.run("accept-loss", "--rebuild").want(t, exitUsage, "would accept shard 0 of epoch 1", "--yes")
	s.run("fsck").want(t, exitDamage)
	s.run("accept-loss", "--rebuild", "--yes").want(t, exitOK, "accepted shard 0 of epoch 1")
	s.run("accept-loss", "--rebuild", "--yes").want(t, exitOK, "Nothing was changed")
	for _, read := range reads {
		served(read...).want(t, exitOK, "row")
	}
	s.run("fsck").lacks(t, "accept-loss --rebuild")
	s.run("status").lacks(t, "accept-loss --rebuild")
	s.run("events").want(t, exitOK, "finding was accepted")
}

package main

import (
	"strings"
	"testing"
)

func TestExportReportsAMistypedPrefixAndARecreatedTopic(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a server and two indexes")
	}
	t.Parallel()
	dir, out := t.TempDir(), t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--kafka", "127.0.0.1:0")
	create := func(row string) {
		cli(t, "", "topics", "create", "t", "--partitions", "1", "--server", up.url).want(t, exitOK)
		cli(t, row, "append", "topics/t/0", "--ack", "shared", "--server", up.url).want(t, exitOK)
	}
	export := func(args ...string) result {
		return cli(t, "", with([]string{"export", "--topic", "t", "--dir", dir, "--to", out}, args...)...)
	}
	create("old")
	cli(t, "", "export", "--prefix", "typo/", "--dir", dir, "--to", out).want(t, exitOK, "warning", "typo/")
	export().want(t, exitOK)
	export("--no-catalog").want(t, exitOK)
	cli(t, "", "topics", "delete", "t", "--server", up.url).want(t, exitOK)
	export("--json").want(t, exitFailed, "topic-deleted")
	create("new")
	export().want(t, exitFailed, "created again", "--skip-expired")
	export("--no-catalog", "--json").want(t, exitFailed, "topic-recreated")
	wantExported(t, out, "old")
	export("--skip-expired").want(t, exitOK, "created again")
	export().want(t, exitOK)
	wantExported(t, out, "old new")

	out = t.TempDir()
	up.end(t)
	notes := export("--part", "1/2").err + export("--part", "2/2").err
	if strings.Contains(notes, "no stream") || strings.Contains(notes, "--server") {
		t.Errorf("two parts for one stream printed %q", notes)
	}
}

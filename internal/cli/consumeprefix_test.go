package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestConsumePrefix(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--segment-age", "1h")
	add := func(stream, row string) { cli(t, row+"\n", "append", stream, "--server", up.url).want(t, exitOK) }
	add("wf/1", "a")
	add("other", "x")
	add("wf/2", "b")
	cold := []string{"--catalog", "sqlite://" + filepath.Join(dir, "catalog.db"), "--store", "standard=file://" + filepath.Join(dir, "bucket")}
	reader := []string{"--server", start(t, with([]string{"reader"}, cold...)...).url}
	at := func(where []string, args string) result { return cli(t, "", with(strings.Fields(args), where...)...) }
	consumeAll := func(where []string) {
		t.Helper()
		at(where, "consume --prefix wf/ --name engine --limit 1").wantRows(t, "wf/1 a", false)
		at(where, "cursors ls --prefix wf --json").want(t, exitOK, `"wf/"`, "engine")
		at(where, "consume --prefix wf/ --name engine --ndjson -f --limit 1").want(t, exitOK, `"stream":"wf/2"`)
		at(where, "consume --prefix wf/ --name engine").wantRows(t, "", false)
		at(where, "tail --prefix wf/ -n 1").wantRows(t, "wf/2 b", false)
		at(where, "tail -f --prefix wf/ --limit 2").wantRows(t, "wf/1 a wf/2 b", false)
		at(where, "cursors reset --prefix wf/ engine").want(t, exitOK)
		at(where, "consume --prefix wf/ --name engine").wantRows(t, "wf/1 a wf/2 b", false)
		at(where, "cursors rm --prefix wf/ engine").want(t, exitOK)
	}
	server := []string{"--server", up.url}
	for _, where := range [][]string{server, reader, {"--dir", dir}, cold} {
		consumeAll(where)
	}
	for _, args := range []string{"consume --name c", "consume s --prefix wf/ --name c", "consume s --name c --skip-expired", "cursors reset --prefix wf/ c --to 1.1"} {
		at(server, args).want(t, exitUsage)
	}

	at(server, "cursors reset --prefix wf/ late --to end").want(t, exitOK)
	at(server, "cursors rm wf/ late").want(t, exitFailed, "--prefix")
	add("wf/3", "missed")
	add("wf/2", "c")
	at(server, "rm wf/3").want(t, exitOK)
	at(server, "consume --prefix wf/ --name late").want(t, exitFailed, "--skip-expired")
	at(server, "consume --prefix wf/ --name late --skip-expired --limit 1").want(t, exitOK, "wf/2\tc", "warning")

	up.end(t)
	at(cold, "consume --prefix wf/ --name late").wantRows(t, "", false)
	at(cold, "consume --prefix wf/ --name new").wantRows(t, "wf/1 a wf/2 b wf/2 c", false)
}

package cli

import (
	"os"
	"path/filepath"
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

func TestExportAfterAPurgeAnUndeleteAndARestore(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a server, an undelete and a restore")
	}
	t.Parallel()
	dir, out, vault := t.TempDir(), t.TempDir(), "file://"+t.TempDir()
	up := startUp(t, dir, "--shards", "1")
	add := func(stream, row string) {
		cli(t, row, "append", stream, "--ack", "shared", "--server", up.url).want(t, exitOK)
	}
	export := func(args ...string) result {
		return cli(t, "", with([]string{"export", "--prefix", "a/", "--dir", dir, "--to", out}, args...)...)
	}
	wantSilence := func() {
		t.Helper()
		if r := export(); r.code != exitOK || r.err != "" {
			t.Fatalf("nothing is missing, but the export returned %+v", r)
		}
	}
	add("a/fees", "5")
	wantSilence()
	add("a/private", "secret")
	wantSilence()
	add("a/private", "unexported")
	cli(t, "", "rm", "a/private", "--purge", "--yes", "--server", up.url).want(t, exitOK)
	purged := export("--json")
	purged.want(t, exitDamage, `"purged"`, "00000002.parquet")
	if strings.Contains(purged.out, "00000001.parquet") {
		t.Errorf("the first file has no purged row: %s", purged.out)
	}
	export("--remove-erased").want(t, exitOK, "Deleted 1 ")
	wantSilence()

	cli(t, "", "backup", "run", "--dir", dir, "--to", vault).want(t, exitOK)
	cli(t, "", "rm", "a/fees", "--yes", "--server", up.url).want(t, exitOK)
	cli(t, "", "backup", "undelete", vault, "--stream", "a/fees", "--server", up.url).want(t, exitOK)
	export().want(t, exitFailed, "undelete", "a/fees", "00000001.parquet", "--skip-expired")
	wantExported(t, out, "5")
	export("--skip-expired").want(t, exitOK, "undelete")
	wantSilence()

	add("a/lost-1", "x")
	add("a/lost-2", "y")
	up.end(t)
	for _, lost := range []string{"bucket", "writer"} {
		stopOnError(t, os.RemoveAll(filepath.Join(dir, lost)))
	}
	cli(t, "", "backup", "restore", vault, "--dir", dir, "--keep-id", "--yes").want(t, exitDamage)
	export("--json").want(t, exitFailed, `"restored"`, "a/lost-1", "a/lost-2", "marked as lost", "strandline status")
	export("--skip-expired").want(t, exitOK, "restored")
	wantSilence()
}

func TestExportRemovesErasedRows(t *testing.T) {
	t.Parallel()
	dir, streams, topic := t.TempDir(), t.TempDir(), t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--kafka", "127.0.0.1:0")
	served := func(stdin, args string) result {
		return cli(t, stdin, with(strings.Fields(args), "--server", up.url)...)
	}
	ofStreams, ofTopic := "export --prefix a/ --to "+streams, "export --topic t --to "+topic
	served("1\n2\n3\n4", "append a/s --ack shared").want(t, exitOK)
	served("", "topics create t --partitions 1").want(t, exitOK)
	served("5", "append topics/t/0 --ack shared").want(t, exitOK)
	served("", ofStreams).want(t, exitOK)
	served("", ofTopic).want(t, exitOK)

	served("", "erase --stream a/s --position 1.3 --yes").want(t, exitOK)
	served("", ofStreams).want(t, exitDamage, "erased", "00000001.parquet", "--remove-erased")
	served("", "trim a/s 2 --purge --yes").want(t, exitOK)
	served("", ofStreams+" --json").want(t, exitDamage, `"stale"`, "00000001.parquet")
	served("", ofStreams+" --remove-erased --json").want(t, exitOK, `"removed_rows": 2`)
	wantExported(t, streams, "2 4")
	served("", ofStreams).want(t, exitOK, "2 rows in 1 file")

	served("", "topics delete t --purge --yes").want(t, exitOK)
	served("", ofTopic).want(t, exitDamage, "purged", "00000001.parquet")
	served("", ofTopic+" --remove-erased --skip-expired").want(t, exitOK, "Deleted 1 ")
	wantExported(t, topic, "")
}

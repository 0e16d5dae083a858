package cli

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
)

// wantExported compares the payloads in a directory, and returns the first row's position.
func wantExported(t *testing.T, dir, want string) (position string) {
	t.Helper()
	files, err := filepath.Glob(dir + "/*.parquet")
	stopOnError(t, err)
	var payloads []string
	for _, file := range files {
		rows, err := parquet.ReadFile[struct {
			Position string `parquet:"position"`
			Payload  []byte `parquet:"payload"`
		}](file)
		stopOnError(t, err)
		for _, row := range rows {
			position = cmp.Or(position, row.Position)
			payloads = append(payloads, string(row.Payload))
		}
	}
	if got := strings.Join(payloads, " "); got != want {
		t.Fatalf("%s holds %q, want %q", dir, got, want)
	}
	return position
}

func TestExportAddsOnlyNewRows(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a server, a backup and two indexes")
	}
	t.Parallel()
	dir, out, vault := t.TempDir(), t.TempDir(), "file://"+t.TempDir()
	up := startUp(t, dir, "--shards", "1")
	add := func(stream, rows, ack string) {
		cli(t, rows, "append", stream, "--ack", ack, "--server", up.url).want(t, exitOK)
	}
	export := func(args ...string) result {
		return cli(t, "", with([]string{"export", "--prefix", "logs/", "--to", out}, args...)...)
	}
	add("other", "x", "local")
	add("logs/a", "1\n2", "local")
	export("--dir", dir).want(t, exitOK, "2 rows")
	export("--dir", dir, "--json").want(t, exitOK, "total_rows", `"undecided"`, `"unpublished"`)
	first := wantExported(t, out, "1 2")
	if r := cli(t, "", "cat", "logs/a", "--after", first, "--dir", dir); r.out != "2\n" {
		t.Errorf("cat --after %s: %+v", first, r)
	}

	add("logs/a", "3", "shared")
	cli(t, "", "backup", "run", "--dir", dir, "--to", vault).want(t, exitOK)
	add("logs/a", "4", "shared")
	export("--backup", vault).want(t, exitOK)
	wantExported(t, out, "1 2 3")
	export("--dir", dir, "--no-catalog").want(t, exitOK)
	wantExported(t, out, "1 2 3 4")

	add("logs/gone", "y", "shared")
	add("logs/a", "5", "shared")
	cli(t, "", "rm", "logs/gone", "--server", up.url).want(t, exitOK)
	export("--dir", dir).want(t, exitFailed, "logs/gone", "--skip-expired")
	export("--dir", dir, "--skip-expired").want(t, exitOK, "logs/gone")
	export("--dir", dir).want(t, exitOK, "No new rows")
	export("--dir", dir, "--part", "1/2").want(t, exitFailed, "--part")
	wantExported(t, out, "1 2 3 4 5")

	for _, inside := range []string{dir + "/bucket/out", vault + "/out"} {
		cli(t, "", "export", "--prefix", "", "--dir", dir, "--to", inside).want(t, exitFailed, "is inside")
	}
}

func TestExportOfATopicUnderAnyPrefix(t *testing.T) {
	if testing.Short() {
		t.Skip("runs two servers and three indexes")
	}
	t.Parallel()
	for _, prefix := range []string{"topics/", "k/"} {
		dir, out := t.TempDir(), t.TempDir()
		up := startUp(t, dir, "--shards", "1", "--kafka", "127.0.0.1:0", "--kafka-prefix", prefix)
		cli(t, "", "topics", "create", "t", "--partitions", "1", "--server", up.url).want(t, exitOK)
		cli(t, "1\n2\n3", "append", prefix+"t/0", "--ack", "shared", "--server", up.url).want(t, exitOK)
		up.end(t)
		cli(t, "", "export", "--topic", "t", "--no-catalog", "--dir", dir, "--to", out).want(t, exitOK)
		wantExported(t, out, "1 2 3")
		all := t.TempDir()
		cli(t, "", "export", "--prefix", "", "--format", "ndjson", "--dir", dir, "--to", all).want(t, exitOK)
		lines, err := os.ReadFile(filepath.Join(all, "part-0001-of-0001-00000001.ndjson"))
		stopOnError(t, err)
		if !strings.Contains(string(lines), `"partition":0,"offset":2,"key":null`) {
			t.Errorf("--prefix exported %s", lines)
		}
	}
}

func TestExportUsage(t *testing.T) {
	for args, flag := range map[string]string{
		"--to out":                             "--prefix",
		"--to out --prefix a --topic b":        "--topic",
		"--prefix a":                           "--to",
		"--to out --topic a --part 2":          "--part",
		"--to out --topic a --part 0/2":        "--part",
		"--to out --topic a --part 3/2":        "--part",
		"--to out --topic a --format csv":      "--format",
		"--to out --topic a --missing-file no": "--missing-file",
	} {
		cli(t, "", strings.Fields("export "+args)...).want(t, exitUsage, flag)
	}
}

func TestExportThroughAServer(t *testing.T) {
	k := newKeyring(t, "root append,read,admin", "team read --streams logs/team/")
	dir, own, all := t.TempDir(), t.TempDir(), t.TempDir()
	up := startUp(t, dir, "--shards", "2", "--token-file", k.file)
	add := func(stream, rows string) {
		cli(t, rows, "append", stream, "--ack", "shared", "--server", up.url, "--token-from", k.from("root")).want(t, exitOK)
	}
	export := func(token, to string, args ...string) result {
		return cli(t, "", with([]string{"export", "--prefix", "logs/", "--to", to, "--partition-by", "day", "--token-from", k.from(token)}, args...)...)
	}
	add("logs/team/a", "1\n2")
	add("logs/other/a", "x")
	export("team", own, "--server", up.url).want(t, exitOK, "2 rows")
	export("root", own, "--server", up.url).want(t, exitFailed, "logs/team/")
	export("root", all, "--dir", dir).want(t, exitOK, "3 rows")

	// The setting applies only if no deployment is configured.
	t.Chdir(t.TempDir())
	t.Setenv("STRANDLINE_SERVER", up.url)
	add("logs/team/a", "3")
	export("team", own).want(t, exitOK, "1 row ")
	export("root", all).want(t, exitOK, "1 row ")
	wantExported(t, own+"/day=*", "1 2 3")
	up.end(t)
	export("root", all, "--dir", dir).want(t, exitOK, "No new rows")
	export("team", own).want(t, exitUnavailable)
}

func TestExportAfterACrashFails(t *testing.T) {
	if testing.Short() {
		t.Skip("kills a process")
	}
	t.Parallel()
	dir, out := t.TempDir(), t.TempDir()
	up := startChild(t, buildBinary(t), dir, "--shards", "1", "--segment-age", "1h")
	cli(t, "1", "append", "a", "--ack", "shared", "--server", up.url).want(t, exitOK)
	cli(t, "2", "append", "a", "--ack", "local", "--server", up.url).want(t, exitOK)
	cli(t, "3", "append", "new", "--ack", "local", "--server", up.url).want(t, exitOK)
	_ = up.kill() // it reports the signal
	export := func(args ...string) result {
		return cli(t, "", with([]string{"export", "--prefix", "a", "--dir", dir, "--to", out}, args...)...)
	}
	export().want(t, exitUnavailable, "1 row", "--published")
	export("--json").want(t, exitUnavailable, `"unpublished"`)
	export("--published").want(t, exitOK)
	wantExported(t, out, "1")
	cli(t, "", "export", "--prefix", "new", "--dir", dir, "--to", t.TempDir()).want(t, exitUnavailable)
	reader := start(t, "reader", "--dir", dir, "--http", "127.0.0.1:0")
	cli(t, "", "export", "--prefix", "a", "--server", reader.url, "--to", out).want(t, exitUnavailable, "--published")

	startUp(t, dir)
	export().want(t, exitOK)
	wantExported(t, out, "1 2")
}

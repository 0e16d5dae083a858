package cli

import (
	"io"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// onTerminal runs a command on a pseudo-terminal, where typed is already entered.
func onTerminal(t *testing.T, typed string, args ...string) result {
	t.Helper()
	return pipedOnTerminal(t, nil, typed, args...)
}

// pipedOnTerminal is onTerminal with another standard input, unless in is nil.
func pipedOnTerminal(t *testing.T, in io.Reader, typed string, args ...string) result {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	defer func() { must(master.Close()) }()
	must(unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	must(err)
	terminal, err := os.OpenFile("/dev/pts/"+strconv.Itoa(int(n)), os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	printed := make(chan []byte, 1)
	go func() {
		text, _ := io.ReadAll(master) // it ends with EIO once the terminal is closed
		printed <- text
	}()
	_, err = master.WriteString(typed)
	must(err)
	if in == nil {
		in = terminal
	}
	code := run(t.Context(), args, streams{in: in, out: terminal, err: terminal})
	must(terminal.Close())
	text := <-printed
	rest, _ := io.ReadAll(master) // a read that races with the close can get EIO before the last output
	return result{code: code, out: string(text) + string(rest)}
}

func TestJSONOnATerminalEscapesControls(t *testing.T) {
	t.Parallel()
	const name, escaped = "s\u009b\u202e", `s\u009b\u202e`
	up := startUp(t, t.TempDir(), "--shards", "1")
	cli(t, `"`+name+`"`, "append", name, "--server", up.url).want(t, exitOK)
	for _, args := range []string{
		"cat NAME --ndjson", "cat NAME --format json", "cat --prefix s --json", "tail NAME --json", "scan 0 --json", "streams --json", "streams --long --json",
		"consume NAME --name c --json", "cursors ls --json", "consumers pull 0 c --json", "append NAME --json", "rm NAME --json --yes",
	} {
		r := onTerminal(t, "{}\n\x04", with(strings.Fields(strings.ReplaceAll(args, "NAME", name)), "--server", up.url)...)
		if got := r.out; r.code != exitOK || !strings.Contains(got, escaped) || strings.ContainsAny(got, name[1:]) {
			t.Errorf("%s printed %q", args, got)
		}
	}
	cli(t, "", "streams", "--json", "--server", up.url).want(t, exitOK, name)
}

func TestDeletingByAgeOrLimitAsksOnATerminal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := startWriter(t, nil, dir, "--kafka", "127.0.0.1:0", "--shared-window", "1ms") // without an auditor, rules delete nothing
	words := func(args string) []string { return with(strings.Fields(args), "--dir", dir) }
	script := func(args string) result { return cli(t, "", words(args)...) }
	declined := func(args string, texts ...string) {
		t.Helper()
		onTerminal(t, "n\n", words(args)...).want(t, exitUsage, append(texts, "[y/N]", "--yes")...)
	}
	unasked := func(args string, texts ...string) {
		t.Helper()
		onTerminal(t, "n\n", words(args)...).want(t, exitOK, texts...)
	}
	script("topics create t --age 6m").want(t, exitOK, "6 minutes")
	for _, stream := range []string{"topics/t/0", "logs/a", "logs/a", "logs/audit/a"} {
		cli(t, "1\n2\n", "append", stream, "--ack", "shared", "--server", w.url).want(t, exitOK)
	}
	eventually(t, "all rows are old enough", func() bool { return strings.Contains(script("retention set logs/ --age 1ms --dry-run").out, "6 rows") })

	declined("topology set --retention interest --retain-rows 1 --retain-age 6m --retain-segment-size 1B", "6 minutes", "Due now")
	script("topology show").want(t, exitOK, "forever")

	unasked("retention set logs/audit/ --age forever")
	unasked("retention set logs/ --age 6m", "6 minutes", "No uploaded rows")
	declined("retention set logs/ --age 1ms", "1 millisecond", "4 rows", "1 stream,")
	script("retention ls").wantNot(t, "1ms")
	onTerminal(t, "y\n", words("retention set logs/ --age 1ms")...).want(t, exitOK)
	declined("retention rm logs/audit/", "2 rows")
	script("retention rm logs/audit/").want(t, exitOK, "now")
	unasked("retention set logs/ --age 1ms --yes")
	script("retention set logs/ --age 1ms --json").wantOut(t, `{ "prefix": "logs/", "age": "1ms" }`)
	onTerminal(t, "n\n", words("retention rm none")...).want(t, exitFailed, "no such")

	declined("topics alter t --set retention.ms=1", "1 millisecond", "2 rows")
	declined("topics alter t --set retention.bytes=0", "0 B", "2 rows")
	unasked("topics alter t --age 36h", "1 day 12 hours")
	unasked("retention set topics/ --age 1ms")
	declined("topics alter t --reset retention.ms", "2 rows")
	declined("topics alter t --set cleanup.policy=compact", "each key")
	declined("topics alter t --set cleanup.policy=compact,delete", "each key")
	script("topics alter t --set cleanup.policy=compact").want(t, exitOK)
	unasked("topics alter t --set cleanup.policy=compact")
	unasked("topics alter t --age 1ms", "deletes nothing", "compact,delete")
	unasked("topics create c --age 1d --set cleanup.policy=compact", "deletes nothing")
	declined("topics alter t --reset cleanup.policy", "could not be counted")

	cli(t, `{"t":"2020-01-02T00:00:00Z"}`, "append", "unpublished", "--time-field", "t", "--server", w.url).want(t, exitOK)
	declined("trim unpublished --before 6m", "6 minutes")
	declined("trim unpublished --before 2021-01-01", "2021-01-01")
	unasked("trim unpublished --before 200y", "200 years", "nothing was deleted")
	script("trim unpublished --before 6m").want(t, exitUsage, "6 minutes", "6m0s")
	script("trim unpublished --before 6m0s").want(t, exitOK, "6 minutes", "trimmed")
}

// It is not parallel, because it sets the environment.
func TestLogsOnATerminal(t *testing.T) {
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	up := startUp(t, t.TempDir(), "--shards", "1")
	sendLogs(t, up.url, "web", 2, 2)
	cli(t, "\x1b[31mred\x1b[0m\n", "append", "text", "--server", up.url).want(t, exitOK)
	read := func(args string) []string { return with(strings.Fields(args), "--server", up.url) }

	shown := onTerminal(t, "", read("cat web")...)
	if strings.Count(shown.out, "--format logs") != 1 || strings.Contains(shown.out, "\x12") || !strings.Contains(shown.out, `\x12`) {
		t.Errorf("lines printed %q", shown.out)
	}
	if piped := cli(t, "", read("cat web")...); !strings.Contains(piped.out, "\x12") || piped.err != "" {
		t.Errorf("a pipe got %q and %q", piped.out, piped.err)
	}
	onTerminal(t, "", read("cat text")...).want(t, exitOK, "\x1b[31mred")
	onTerminal(t, "", read("cat web --format logs")...).want(t, exitOK, "\x1b[31mERROR")
	cli(t, "", read("cat web --format logs")...).wantNot(t, "\x1b")
	t.Setenv("NO_COLOR", "1")
	onTerminal(t, "", read("cat web --format logs")...).wantNot(t, "\x1b")
}

package main

import (
	"io"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// onTerminal returns what a command prints to a pseudo-terminal.
func onTerminal(t *testing.T, args ...string) string {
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
	errs := &lockedBuffer{}
	if code := run(t.Context(), args, streams{in: strings.NewReader("{}"), out: terminal, err: errs}); code != exitOK {
		t.Errorf("%q: exit %d: %s", args, code, errs)
	}
	must(terminal.Close())
	return string(<-printed)
}

func TestJSONOnATerminalEscapesControls(t *testing.T) {
	t.Parallel()
	const name, escaped = "s\u009b\u202e", `s\u009b\u202e`
	up := startUp(t, t.TempDir(), "--shards", "1")
	cli(t, `"`+name+`"`, "append", name, "--server", up.url).want(t, exitOK)
	for _, args := range []string{
		"cat NAME --ndjson", "cat NAME --format json", "cat --prefix s --json", "tail NAME --json", "scan 0 --json", "streams --json", "streams --long --json",
		"consume NAME --name c --json", "cursors ls --json", "consumers pull 0 c --json", "append NAME --json", "rm NAME --json",
	} {
		got := onTerminal(t, with(strings.Fields(strings.ReplaceAll(args, "NAME", name)), "--server", up.url)...)
		if !strings.Contains(got, escaped) || strings.ContainsAny(got, name[1:]) {
			t.Errorf("%s printed %q", args, got)
		}
	}
	cli(t, "", "streams", "--json", "--server", up.url).want(t, exitOK, name)
}

package cli

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/rowformat"
)

func (r result) wantNot(t *testing.T, text string) {
	t.Helper()
	if r.want(t, exitOK); strings.Contains(r.out+r.err, text) {
		t.Errorf("unexpected %q\nstdout: %s\nstderr: %s", text, r.out, r.err)
	}
}

func TestAppendAdvice(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1")
	add := func(stdin string, args ...string) result {
		return cli(t, stdin, with([]string{"append", "s", "--server", up.url}, args...)...)
	}
	const xz = "\xfd7zXZ\x00\x00\x04"
	file := filepath.Join(t.TempDir(), "rows")
	stopOnError(t, os.WriteFile(file, []byte(xz), 0o600))
	add("", "--file", file).want(t, exitFailed, "xz -dc", "--format raw", "acknowledged before the error: 0 rows")
	add("", "--file", file, "--format", "raw").want(t, exitOK, "1 row, seq 1 to 1")
	add(xz).want(t, exitFailed, "xz -dc", "--format lines")
	add(xz, "--producer", "p", "--sequence", "1").want(t, exitFailed, "xz -dc")
	add(xz, "--format", "lines").want(t, exitOK, "1 row, seq 2 to 2")
	add("a"+strings.Repeat("\x00", 256)+"ustar\x0000").want(t, exitFailed, "tar -x")
	add("row", "--file", "").want(t, exitUsage, "--file")

	add(`{"payload":"p","ts":"2020-01-02 10:00"}`, "--format", "envelope").want(t, exitOK, `"ts"`, "UTC")
	add("[\n{}\n]", "--format", "envelope").want(t, exitFailed, "array", "--format json")
	add(`{"payload":"p","x":1}`, "--format", "envelope").want(t, exitFailed, `"x"`, "--format json")
	add("[\n{}\n]", "--time-field", "t").want(t, exitFailed, "--format json")
}

func TestProgressRateCountsFromTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &app{streams: streams{in: strings.NewReader(strings.Repeat("x", 2<<10)), err: io.Discard}}
		in, err := (&rowCommands{a}).openAppendSource("", &appendFlags{format: "lines"})
		stopOnError(t, err)
		defer in.close()
		_, err = io.Copy(io.Discard, in.text)
		stopOnError(t, err)
		time.Sleep(time.Second)
		in.Decoded(&rowformat.Decoder{})
		if got := in.bar.State().KBsPerSecond; got != 2 {
			t.Errorf("2 KiB in a second is shown as %v KiB/s", got)
		}
	})
}

func TestAmbiguousAndImpossibleTimes(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"cat s --until +1h": "--until", "cat s --until 0": "--until", "trim s --before +1h": "--before",
		"retention set s --age 999y": "out of range", "cat s --since 1000y": "out of range", "cat s --since 2026-02-30": "out of range",
	} {
		cli(t, "", with(strings.Fields(line), "--dir", filepath.Join(t.TempDir(), "none"))...).want(t, exitUsage, want)
	}
	now := time.Now()
	for text, ago := range map[string]time.Duration{"+1h": time.Hour, "0": 0} {
		if got, err := new(app).moment("--since", text); err != nil || now.Sub(got).Round(time.Hour) != ago {
			t.Errorf("--since %s, which the first release accepted: %v, %v", text, got, err)
		}
	}
}

func TestStreamCommandMessages(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1", "--segment-age", "1h")
	served := func(stdin, args string) result {
		return cli(t, stdin, with(strings.Fields(args), "--server", up.url)...)
	}
	served("row", "append other").want(t, exitOK)
	for _, args := range []string{"streams", "streams --long", "streams --json"} {
		if r := served("", args); r.code != exitOK || !strings.Contains(r.out, "other") || r.err != "" {
			t.Errorf("%s before the first upload: %+v", args, r)
		}
	}
	served(`{"t":"2001-01-01"} {"t":"2003-01-01"}`, "append s --format json --time-field t --ack shared").want(t, exitOK)
	served("", "streams").wantNot(t, "--ack shared")
	served("", "streams --prefix s").wantOut(t, "STREAM LIVE FROM LAST STATE s start 1.3 live")
	for _, args := range []string{"cat nope", "tail nope", "trim nope 1", "rm nope"} {
		served("", args).want(t, exitFailed, "no such stream", "strandline streams")
	}

	served("", "cursors reset s c").want(t, exitOK)
	served("", "trim s --before 2000-01-01").want(t, exitOK, "nothing was deleted")
	served("", "trim s --before 2002-01-01").want(t, exitOK, "trimmed, live from 1.3")
	served("", "trim s --before 2002-01-01 --json").want(t, exitOK, `"unchanged": true`)
	served("", "consume s --name c").want(t, exitFailed, "cursors reset (trimmed)")
	served("", "trim s --before now").want(t, exitOK, "trimmed, live from 1.4")
	served("", "trim s --before now").want(t, exitOK, "nothing was deleted")

	served("", "retention set s --age 1d").want(t, exitOK, "permanently deleted 1 day")
	served("", "retention set s --age forever").wantNot(t, "deleted")
	served("", "rm --prefix s* --dry-run").want(t, exitOK, "wildcard")
}

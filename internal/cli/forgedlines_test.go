package cli

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestNamesCannotForgeLines(t *testing.T) {
	t.Parallel()
	const name = "s\nFORGED\t\rFORGED"
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--kafka", "127.0.0.1:0")
	defer up.end(t)
	run := func(line string, connection ...string) result {
		t.Helper()
		args := strings.Fields(line)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "NAME", name)
		}
		r := cli(t, "{}\n", with(args, connection...)...)
		for _, forged := range []string{"\nFORGED", "\rFORGED", "FORGED\t\r"} {
			if strings.Contains(r.out+r.err, forged) {
				t.Errorf("%s printed %q and %q", line, r.out, r.err)
			}
		}
		return r
	}
	for _, line := range []string{
		"append NAME --ack shared --txn NAME", "append NAME --producer NAME --sequence 1 --ack shared", "cat --prefix s", "cat --prefix s --format json",
		"cat --prefix s --format raw", "scan 0", "streams", "streams --long", "du", "consume NAME --name NAME", "cursors ls", "cursors reset NAME NAME --to start",
		"consumers create 0 NAME", "consumers pull 0 NAME", "consumers ack 0 NAME 1", "consumers ls 0", "groups list", "retention set NAME --age 9d", "retention ls",
		"retention protect NAME", "retention ls", "status", "status --verbose", "topics create t", "groups reset NAME --to-earliest --topic t --create", "explain NAME 1",
	} {
		if r := run(line, "--server", up.url); r.code != exitOK {
			t.Errorf("%s: exit %d: %s", line, r.code, r.err)
		}
	}
	for _, line := range []string{ // most of these fail
		"rm NAME", "trim NAME 2", "rm --prefix NAME --yes", "retention unprotect NAME", "retention rm NAME", "append NAME --if-last none",
		"append NAME --producer NAME --sequence 9", "cat NAME --format otlp-json", "cat xNAME", "tail xNAME", "consume xNAME --name NAME", "trim xNAME 1", "rm xNAME",
		"cursors rm NAME xNAME", "consumers rm 0 xNAME", "groups describe NAME", "groups delete NAME", "groups list",
		"topics create NAME", "topics describe NAME", "topics delete NAME", "transactions describe NAME", "transactions abort NAME", "explain xNAME 1", "consume t --name NAME",
		"cursors rm NAME NAME", "consumers rm 0 NAME", "trim NAME 2", "cat NAME --from 1", "rm --prefix NAME --dry-run", "rm NAME", "cat NAME", "streams --all", "events",
	} {
		run(line, "--server", up.url)
	}
	for _, line := range []string{"events", "fsck", "du", "cat NAME", "explain NAME 1"} {
		run(line, "--dir", dir)
	}
}

func TestJSONFormatPrintsValidUTF8(t *testing.T) {
	t.Parallel()
	const cut = "{\"note\":\"5 \xe2\x82\"}"
	up := startUp(t, t.TempDir(), "--shards", "1")
	defer up.end(t)
	cli(t, cut, "append", "s", "--server", up.url).want(t, exitOK)
	if r := cli(t, "", "cat", "s", "--format", "json", "--server", up.url); !utf8.ValidString(r.out) || !strings.Contains(r.out, "5 \ufffd") {
		t.Errorf("printed %q", r.out)
	}
	cli(t, "", "cat", "s", "--server", up.url).want(t, exitOK, cut)
}

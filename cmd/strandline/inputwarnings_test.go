package main

import (
	"bytes"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
)

// warningsOf prepares a command, but does not run it.
func warningsOf(t *testing.T, line string) string {
	t.Helper()
	var stderr bytes.Buffer
	a := &app{streams: streams{err: &stderr}, args: strings.Fields(line)}
	root := a.root()
	cmd, _, err := root.Find(a.args)
	stopOnError(t, err)
	cmd.RunE = func(*cobra.Command, []string) error { return nil }
	root.SetArgs(a.args)
	stopOnError(t, root.Execute())
	return stderr.String()
}

func TestInputWarnings(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "settings.yaml")
	stopOnError(t, os.WriteFile(config, []byte("server: u\nlimit: 010\ndry-run: true\nkafka-partitions: 3\n"), 0o600))
	for line, want := range map[string]string{
		"cat s --catalog hunter2 --catalog postgres://u:hunter2@h/d": "--catalog is repeated",

		"tail s -fn1 --lines=2":                 "--lines is repeated",
		"--json streams --json=false":           "--json is repeated",
		"up --ack local --ack shared":           `"warning":"--ack is repeated`,
		"config up -- --ack local --ack shared": "--ack is repeated",
		"config up -- shards":                   "1 argument",
		"up --segment-age 1m --segment-age 60s": "",
		"topics alter t --set a=1 --set b=2":    "",
		"cat --limit 1 -- --limit=2":            "",
		"append s --sequence 010":               "octal, which is 8",
		"append s --sequence 007":               "",
		"cat s CONFIG":                          "settings.yaml:2: limit 010",
		"cat s CONFIG --limit 1 --server=":      "",
		"topology set --retain-bytes 1,5GiB":    "15GiB",
		"topology set --retain-bytes 1,500MiB":  "",
		"topology set --retain-bytes 0.5":       "rounded down to 0",
		"rm s --dir=":                           "--dir has an empty value",
		"cat --prefix=":                         "",
		"rm --prefix --dry-run":                 "takes --dry-run as its value",
		"rm s CONFIG":                           "--dry-run is set by",
		"rm s --server u --dir d":               "--dir has no effect with --server",
		"streams CONFIG --catalog c":            "which is set by",
		"cat s --dir d --catalog c --store s":   "--dir has no effect",
		"writer --dir d --catalog c --store s":  "",
		"up --kafka-partitions 3":               "without --kafka",
		"up CONFIG":                             "",
		"auditor --pprof":                       "without --http",
		"explain key --read":                    "--read has no effect",
		"transactions abort id --number 0":      "--number has no effect",
		"streams --log-level loud":              "--log-level",

		"topology set --retention keep --retain-age 1h": "--retain-age has no effect",
	} {
		got := warningsOf(t, strings.ReplaceAll(line, "CONFIG", "--config "+config))
		if !strings.Contains(got, want) || strings.Count(got, "\n") != min(len(want), 1) || strings.Contains(got, "hunter2") {
			t.Errorf("%s warned %q, want %q", line, got, want)
		}
	}
}

func TestEveryCommandChecksItsArguments(t *testing.T) {
	root := (&app{}).root()
	for _, c := range commandsOf(root) {
		cmd, _, err := root.Find(strings.Fields(c.Path))
		stopOnError(t, err)
		takesMany := c.Path == configName || strings.Contains(cmd.Use, "...")
		if !takesMany && cmd.ValidateArgs(strings.Fields(cmd.Use)) == nil { // one more than its usage has words for
			t.Errorf("%s accepts an extra argument", c.Path)
		}
	}
}

func TestShardCountDoesNotWrapAround(t *testing.T) {
	shards, err := (&writerFlags{index: 2, count: math.MaxUint32}).pick(catalog.Topology{Shards: 4})
	if err != nil || len(shards) != 1 {
		t.Errorf("got %v, %v; want only shard 2", shards, err)
	}
}

func TestTopologySetPrintsNoLogs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cli(t, "", "topology", "set", "--dir", dir, "--shards", "1").wantNot(t, "INFO")
	cli(t, "", "topology", "set", "--dir", dir, "--shards", "2").wantNot(t, "INFO")
	cli(t, "", "topology", "set", "--dir", dir, "--shards", "1", "--log-level", "info").want(t, exitOK, "level=INFO")
}

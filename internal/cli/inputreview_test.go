package cli

import (
	"bytes"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/server/settings"
)

// reviewOf prepares a command, but does not run it.
func reviewOf(t *testing.T, line string) (warnings string, _ error) {
	t.Helper()
	var stderr bytes.Buffer
	a := &app{streams: streams{err: &stderr}, args: strings.Fields(line)}
	root := a.root()
	cmd, _, err := root.Find(a.args)
	stopOnError(t, err)
	cmd.RunE = func(*cobra.Command, []string) error { return a.settingsFault }
	root.SetArgs(a.args)
	err = root.Execute()
	return stderr.String(), err
}

// configFlag writes a settings file.
func configFlag(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "settings.yaml")
	stopOnError(t, os.WriteFile(file, []byte(text), 0o600))
	return "--config " + file
}

func TestInputWarnings(t *testing.T) {
	t.Parallel()
	config := configFlag(t, "server: u\nkafka-partitions: 3\nrm: {force: true}\n")
	dryRun := configFlag(t, "dry-run: true\ntopics: {dry-run: false}\n")
	for line, want := range map[string]string{
		"cat s --catalog hunter2 --catalog postgres://u:hunter2@h/d": "--catalog is repeated",

		"tail s -fn1 --lines=2":                 "--lines is repeated",
		"--json streams --json=false":           "--json is repeated",
		"up --zone a --zone b":                  `"warning":"--zone is repeated`,
		"config up -- --zone a --zone b":        "--zone is repeated",
		"config up -- shards":                   "1 argument",
		"up --segment-age 1m --segment-age 60s": "",
		"up --ack shared --ack shared":          "",
		"topics alter t --set a=1 --set b=2":    "",
		"cat --limit 1 -- --limit=2":            "",
		"append s --sequence 007":               "",
		"append s --txn=--json":                 "",
		"append s --txn=":                       "--txn has an empty value",
		"trim s 1 CONFIG --server= --dir d":     "",
		"topology set --retain-bytes 1,500MiB":  "",
		"cat --prefix=":                         "",
		"cat s --after=":                        "",
		"rm s CONFIG":                           "--force is set by",
		"cat s --server u --dir d":              "--dir has no effect with --server",
		"streams CONFIG --catalog c":            "which is set by",
		"cat s --dir d --catalog c --store s":   "--dir has no effect",
		"writer --dir d --catalog c --store s":  "",
		"up --kafka-partitions 3":               "without --kafka",
		"up CONFIG":                             "",
		"auditor --pprof":                       "without --http",
		"explain key --read":                    "--read has no effect",
		"streams --log-level loud":              "--log-level",
		"cat s " + dryRun:                       "",
		"retention ls " + dryRun:                "",
		"rm --prefix p " + dryRun:               "",
		"topics delete t " + dryRun:             "",

		"topology set --retention keep --retain-age 0": "",
	} {
		got, err := reviewOf(t, strings.ReplaceAll(line, "CONFIG", config))
		if err != nil || !strings.Contains(got, want) || strings.Count(got, "\n") != min(len(want), 1) || strings.Contains(got, "hunter2") {
			t.Errorf("%s warned %q, want %q; error: %v", line, got, want, err)
		}
	}
}

func TestInputThatDecidesTheFateOfDataIsRefused(t *testing.T) {
	t.Parallel()
	server, tier := configFlag(t, "server: u\n"), configFlag(t, "store: [s]\ncatalog: c\n")
	guarded, unguarded := configFlag(t, "token-file: tokens\ndir: d\n"), configFlag(t, "up: {token-file: ''}\n")
	for line, want := range map[string]string{
		"rm s --catalog hunter2 --catalog postgres://u:hunter2@h/d": "--catalog is repeated",

		"up --ack shared --ack local":             "--ack is repeated",
		"config up -- --ack shared --ack local":   "--ack is repeated",
		"rm --prefix p --dry-run --dry-run=false": "--dry-run is repeated",
		"rm --prefix --dry-run":                   "takes --dry-run as its value",
		"append s --sequence 010":                 "octal",
		"append s --ack=":                         "--ack has an empty value",
		"rm s --dir=":                             "--dir has an empty value",
		"rm s --dir= " + guarded:                  "--dir has an empty value",
		"rm s --server=":                          "--server has an empty value",
		"up --config=":                            "--config has an empty value",
		"up --token-file=":                        "--token-file has an empty value",
		"reader --token-file= " + guarded:         "--token-file has an empty value",
		"cache --tls-client-ca=":                  "--tls-client-ca has an empty value",
		"up " + unguarded:                         "settings.yaml:1: token-file is empty",
		"config --check " + unguarded:             "token-file is empty",
		"topology set --retain-bytes 1,5GiB":      "decimal point",
		"topology set --retain-bytes 0.5":         "--retain-bytes",
		"rm s --server u --dir d":                 "--dir has no effect with --server",
		"trim s 1 --catalog c " + server:          "--catalog has no effect with --server",
		"rm s --dir d " + tier:                    "--dir has no effect",
		"transactions abort id --number 0":        "--number",

		"topology set --retention keep --retain-age 1h":               "--retain-age has no effect",
		"up --otlp-stream {a} --otlp-stream-attribute b":              "--otlp-stream-attribute has no effect",
		"up --otlp-keep-repeats --otlp-deduplicate":                   "--otlp-keep-repeats has no effect",
		"cat s " + configFlag(t, "limit: 010"):                        "settings.yaml:1: limit 010",
		"token new n " + configFlag(t, "streams: []"):                 "streams is empty",
		"trim s 1 " + configFlag(t, "dry-run: true"):                  "dry run",
		"topics delete t " + configFlag(t, "topics: {dry-run: true}"): "dry run",
	} {
		_, err := reviewOf(t, line)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error with %q", line, err, want)
		}
	}
}

func TestEnvironmentDeletesNothingByMistake(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	cli(t, "", "topology", "set", "--dir", other, "--shards", "1").want(t, exitOK)
	up := startUp(t, dir, "--shards", "1", "--kafka", "127.0.0.1:0")
	cli(t, "one\ntwo\n", "append", "s", "--server", up.url).want(t, exitOK)
	cli(t, "", "topics", "create", "t", "--server", up.url).want(t, exitOK)
	for _, c := range []struct{ variable, value, line string }{
		{"STRANDLINE_DRY_RUN", "true", "rm s --server " + up.url},
		{"STRANDLINE_DRY_RUN", "true", "trim s 2 --server " + up.url},
		{"STRANDLINE_DRY_RUN", "true", "topics delete t --server " + up.url},
		{"STRANDLINE_SERVER", up.url, "rm s --dir " + other},
		{"STRANDLINE_AGE", "7d", "topics alter t --partitions 2 --server " + up.url},
		{"STRANDLINE_CONFIG", "", "rm s --server " + up.url},
		{"STRANDLINE_DIR", "", "rm s"},
		{"STRANDLINE_TOKEN_FILE", "", "config up"},
		{"STRANDLINE_STREAMS", "", "token new n --scopes read"},
	} {
		t.Run(c.variable, func(t *testing.T) {
			t.Setenv(c.variable, c.value)
			cli(t, "", strings.Fields(c.line)...).want(t, exitUsage, c.variable)
		})
	}
	cli(t, "", "cat", "s", "--server", up.url).want(t, exitOK, "one\ntwo\n")
	cli(t, "", "topics", "describe", "t", "--server", up.url).want(t, exitOK)
	up.end(t)
}

func TestRequestsWithIgnoredInputChangeNothing(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1")
	cli(t, "one\n", "append", "s", "--server", up.url).want(t, exitOK)
	for _, c := range []struct {
		method, target, body string
		want                 int
	}{
		{http.MethodDelete, "/v1/streams?prefix=s", "dry_run=true", 400},
		{http.MethodDelete, "/v1/streams/s", `{"dry_run": true}`, 400},
		{http.MethodPut, "/v1/topics/t", `{"retention": "forever"}`, 400},
		{http.MethodPut, "/v1/topics/t?configs=", "", 400},
		{http.MethodPut, "/v1/streams/s/cursors/c?to=", "", 400},
		{http.MethodDelete, "/v1/shards/0/consumers/c?epoch=", "", 400},
		{http.MethodPost, "/v1/streams/s/rows?ack=", "two\n", 400},
		{http.MethodPost, "/v1/rows?key_field", "two\n", 400},
		{http.MethodPost, "/v1/logs?ack=shared", "{}", 400},
		{http.MethodPut, "/v1/retention?prefix=&age=forever", "{}", 200},
	} {
		req, err := http.NewRequestWithContext(t.Context(), c.method, up.url+c.target, strings.NewReader(c.body))
		stopOnError(t, err)
		req.Header.Set("Content-Type", "text/plain")
		if strings.HasPrefix(c.body, "{") {
			req.Header.Set("Content-Type", "application/json")
		}
		resp, err := http.DefaultClient.Do(req)
		stopOnError(t, err)
		stopOnError(t, resp.Body.Close())
		if resp.StatusCode != c.want {
			t.Errorf("%s %s: status %d, want %d", c.method, c.target, resp.StatusCode, c.want)
		}
	}
	if r := cli(t, "", "cat", "s", "--server", up.url); r.out != "one\n" {
		t.Errorf("the stream was changed: %+v", r)
	}
	up.end(t)
}

func TestURLsWithIgnoredPartsAreRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const s3 = "standard=s3://bucket?region=r&endpoint=http://127.0.0.1:1"
	for flag, want := range map[string]string{
		"--catalog=sqlite://" + dir + "/other.db?mode=ro":       "--catalog",
		"--store=standard=file://" + dir + "/bucket?sse=AES256": "--store",
		"--store=" + s3 + "&endpoint=http://127.0.0.1:2":        "endpoint is repeated",
		"--store=" + s3 + "&sse=":                               "sse",
		"--store=" + s3 + "#&sse=AES256":                        "#",
	} {
		cli(t, "", "topology", "set", "--shards", "1", "--dir", dir, flag).want(t, exitUsage, want)
	}
}

func TestGraceThatTheCatalogWouldShortenIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cli(t, "", "topology", "set", "--dir", dir, "--shards", "1").want(t, exitOK)
	audit := []string{"auditor", "--once", "--dir", dir, "--auditor-read-grace"}
	cli(t, "", with(audit, "2s")...).want(t, exitOK)
	cli(t, "", with(audit, "1m")...).want(t, exitUsage, "--auditor-read-grace", "strandline grace")
	cli(t, "", with(audit, "1s")...).want(t, exitOK)
}

func TestReviewedFlagsExist(t *testing.T) {
	commands := commandsOf((&app{}).root())
	for _, name := range append(settings.Guards(), settings.Decisive()...) {
		if !slices.ContainsFunc(commands, func(c settings.Command) bool { return c.Flags.Lookup(name) != nil }) {
			t.Errorf("no command has --%s", name)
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

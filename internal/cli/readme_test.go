package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/harness/testport"
)

// docs/internals/testing.md describes the marker syntax.
var (
	markedSnippet  = regexp.MustCompile("(?ms)^<!-- test: ([a-z, -]+?)(?: after ([a-z-]+))? -->\n```sh\n(.*?)^```")
	expectedOutput = regexp.MustCompile(`(?m)^(.*\S) +# prints: (.*)$`)
	snippetAddress = regexp.MustCompile(`127\.0\.0\.1:\d+`)
	snippetBucket  = regexp.MustCompile(`s3://[^'\s]+`)
	// unawaitedServer matches a client that directly follows the start of a server.
	unawaitedServer = regexp.MustCompile(`(?m)^strandline .* &\n(?:strandline|echo|printf|curl|kcat) .*[^&\n]$`)
	snippetCatalog  = regexp.MustCompile(`postgres://[^'\s]+`)
)

// snippetPrologue stops at the first failure and shortens the snippets' polling loops.
const snippetPrologue = `set -euxo pipefail
sleep() { command sleep 0.1; }
prints() {
	local output text
	output=$(cat)
	for text; do [[ $output == *"$text"* ]]; done
}
`

// snippetEpilogue requires a clean shutdown of each server, newest first.
const snippetEpilogue = `
servers=($(jobs -p))
for ((i = ${#servers[@]} - 1; i >= 0; i--)); do kill "${servers[i]}"; wait "${servers[i]}"; done
`

// snippetSettings moves the default address, which the snippets do not spell out.
const snippetSettings = `up: {http: "127.0.0.1:8420"}
append: {server: "http://127.0.0.1:8420"}
ready: {server: "http://127.0.0.1:8420"}
`

// TestDocSnippets runs the marked shell blocks of every Markdown page.
func TestDocSnippets(t *testing.T) {
	if testing.Short() {
		t.Skip("needs curl and servers")
	}
	t.Parallel()
	scenarios := docScenarios(t)
	if scenarios["quick-start"] == "" {
		t.Fatal("no page has a block marked quick-start")
	}
	for name, script := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runScenario(t, script)
		})
	}
}

// docScenarios returns each scenario's script by name.
func docScenarios(t *testing.T) map[string]string {
	t.Helper()
	scripts, after := map[string]string{}, map[string]string{}
	repository := os.DirFS("../..")
	err := fs.WalkDir(repository, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "node_modules"):
			return fs.SkipDir
		case filepath.Ext(path) != ".md":
			return nil
		}
		page, err := fs.ReadFile(repository, path)
		if err != nil {
			return err
		}
		if race := unawaitedServer.Find(page); race != nil {
			return fmt.Errorf("%s: wait with strandline ready between these lines:\n%s", path, race)
		}
		found := markedSnippet.FindAllStringSubmatch(string(page), -1)
		if len(found) != strings.Count(string(page), "\n<!-- test") {
			return fmt.Errorf("%s: a test marker is malformed or not followed by an sh block", path)
		}
		for _, m := range found {
			for name := range strings.SplitSeq(m[1], ", ") {
				scripts[name] += m[3]
				if m[2] != "" {
					after[name] = m[2]
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, base := range after {
		if scripts[base] == "" || after[base] != "" {
			t.Fatalf("scenario %s runs after %s, which must exist and not run after another", name, base)
		}
		scripts[name] = scripts[base] + scripts[name]
	}
	return scripts
}

// runScenario runs a script in an empty directory, on free ports and its own database and bucket.
func runScenario(t *testing.T, script string) {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Dir(buildBinary(t)) + ":" + dir + ":" + os.Getenv("PATH")
	if strings.Contains(script, "\nnginx ") {
		path += ":" + filepath.Dir(installed(t, "nginx"))
	}
	if strings.Contains(script, "kcat ") {
		installed(t, "kcat")
	}
	if strings.Contains(script, "jq ") {
		installed(t, "jq")
	}
	if strings.Contains(script, "openssl ") {
		installed(t, "openssl")
	}
	if strings.Contains(script, "\notelcol ") {
		installCollector(t, dir)
	}
	if strings.Contains(script, "import duckdb") {
		if err := exec.CommandContext(t.Context(), "python3", "-c", "import duckdb, pandas").Run(); err != nil {
			t.Skipf("python3 lacks a reader: %v; .ci/run shows what to install", err)
		}
	}
	addresses := map[string]string{}
	relocate := func(address string) string {
		if addresses[address] == "" {
			addresses[address] = testport.Address(t)
		}
		return addresses[address]
	}
	if strings.Contains(script, "weed server") {
		installWeed(t, dir, relocate("127.0.0.1:8333"), relocate("127.0.0.1:8888"))
	}
	script = snippetAddress.ReplaceAllStringFunc(script, relocate)
	script = snippetCatalog.ReplaceAllStringFunc(script, func(string) string { return pgserver.NewDatabase(t) })
	var credentials []string
	if snippetBucket.MatchString(script) && !strings.Contains(script, "weed server") {
		s := realstore.Own(t, realstore.KindMinio, false)
		script = snippetBucket.ReplaceAllLiteralString(script, "'minio://"+s.Endpoint+"/"+s.NewBucket(t)+"?tls=false'")
		credentials = []string{"AWS_ACCESS_KEY_ID=" + s.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s.SecretKey}
	}
	script = expectedOutput.ReplaceAllStringFunc(script, func(line string) string {
		m := expectedOutput.FindStringSubmatch(line)
		return m[1] + " | prints '" + strings.ReplaceAll(m[2], ", ", "' '") + "'"
	})
	config := filepath.Join(dir, "settings.yaml")
	if err := os.WriteFile(config, []byte(snippetAddress.ReplaceAllStringFunc(snippetSettings, relocate)), 0o600); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", snippetPrologue+script+snippetEpilogue)
	cmd.Dir = dir
	cmd.Env = append([]string{"PATH=" + path, "HOME=" + dir, "STRANDLINE_CONFIG=" + config, "AWS_EC2_METADATA_DISABLED=true"}, credentials...)
	// A failed script leaves servers running that hold its output open.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = 5 * time.Second
	out, err := cmd.CombinedOutput()
	if err == nil {
		return
	}
	t.Errorf("%v\n%s", err, lastDistinctLines(string(out), 80))
	if cmd.Process != nil {
		if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			t.Error(err)
		}
	}
}

// installWeed puts a weed in dir that serves S3 and the filer at these addresses, and uses no default port.
func installWeed(t *testing.T, dir, s3, filer string) {
	t.Helper()
	effort.OtherStores(t)
	weed := realstore.Tool(t, string(realstore.KindSeaweedFS))
	ports, err := realstore.SeaweedFSPorts(s3)
	if err != nil {
		t.Fatal(err)
	}
	_, filerPort, _ := strings.Cut(filer, ":")
	writeScript(t, filepath.Join(dir, "weed"), fmt.Sprintf(`cd %q && exec %q "$@" %s -filer.port=%s`, dir, weed, strings.Join(ports, " "), filerPort))
}

// installCollector puts an otelcol in dir that does not serve its own metrics, whose port is fixed.
func installCollector(t *testing.T, dir string) {
	t.Helper()
	effort.Collector(t)
	config := filepath.Join(dir, "no-metrics.yaml")
	stopOnError(t, os.WriteFile(config, []byte("service: {telemetry: {metrics: {level: none}}}\n"), 0o600))
	writeScript(t, filepath.Join(dir, "otelcol"), fmt.Sprintf(`exec %q "$@" --config %q`, realstore.Tool(t, "collector"), config))
}

func writeScript(t *testing.T, path, command string) {
	t.Helper()
	// A process forked meanwhile would inherit the open file, which could then not be executed.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+command+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
}

// installed returns the path of a program, or skips the test.
func installed(t *testing.T, program string) string {
	t.Helper()
	for _, name := range []string{program, "/usr/sbin/" + program} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("needs " + program)
	return ""
}

// lastDistinctLines shortens a script's trace, which is mostly polling loops.
func lastDistinctLines(trace string, n int) string {
	var lines []string
	for line := range strings.Lines(trace) {
		if !slices.Contains(lines[max(0, len(lines)-6):], line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines[max(0, len(lines)-n):], "")
}

package cli

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

var markedFile = regexp.MustCompile("(?ms)^<!-- file: (\\S+) -->\n```\\w+\n(.*?)^```")

// exampleDir is a directory with the files of a guide.
type exampleDir struct {
	dir string
	env []string
}

// newExamples skips the test unless the probe command succeeds.
func newExamples(t *testing.T, guide string, probe ...string) *exampleDir {
	t.Helper()
	if testing.Short() {
		t.Skip("needs " + probe[0])
	}
	if err := exec.CommandContext(t.Context(), probe[0], probe[1:]...).Run(); err != nil {
		t.Skipf("%q failed: %v; .ci/run shows what to install", probe, err)
	}
	page, err := os.ReadFile("../../docs/guides/" + guide)
	if err != nil {
		t.Fatal(err)
	}
	e := &exampleDir{dir: t.TempDir(), env: os.Environ()}
	for _, m := range markedFile.FindAllSubmatch(page, -1) {
		if err := os.WriteFile(filepath.Join(e.dir, string(m[1])), m[2], 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return e
}

// start runs a program, and returns a function that checks its next lines of output.
func (e *exampleDir) start(t *testing.T, program, file string) (expect func(lines ...string), stop func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	cmd, errs := exec.CommandContext(ctx, program, file), &lockedBuffer{}
	cmd.Dir, cmd.Env, cmd.Stderr = e.dir, e.env, errs
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { cancel(); _ = cmd.Wait() }) // it was killed
	t.Cleanup(stop)
	printed := bufio.NewScanner(out)
	return func(lines ...string) {
		t.Helper()
		for _, want := range lines {
			if !printed.Scan() || printed.Text() != want {
				stop()
				t.Fatalf("%s printed %q, want %q\n%s", file, printed.Text(), want, errs)
			}
		}
	}, stop
}

// lossyProxy loses the first response to an append, a pull and an acknowledgement, and ends the
// first follow after one row. It reports each delivered acknowledgement.
func lossyProxy(t *testing.T, server string) (address string, acked chan struct{}) {
	t.Helper()
	target, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}
	acked = make(chan struct{}, 16)
	var seen sync.Map
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	proxy.ModifyResponse = func(resp *http.Response) error {
		kind := resp.Request.Method + " " + path.Base(resp.Request.URL.Path)
		_, again := seen.LoadOrStore(kind, true)
		switch {
		case again && kind == "POST ack":
			acked <- struct{}{}
		case !again && kind == "GET rows":
			line, err := bufio.NewReader(resp.Body).ReadString('\n')
			err = errors.Join(err, resp.Body.Close())
			resp.Body = io.NopCloser(strings.NewReader(line))
			return err
		case !again:
			return http.ErrAbortHandler
		}
		return nil
	}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	return front.URL, acked
}

func TestLanguageExamples(t *testing.T) {
	t.Parallel()
	for program, ext := range map[string]string{"python3": ".py", "node": ".mjs"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			e, keys := newExamples(t, "languages.md", program, "--version"), newKeyring(t, "app append,read")
			up := startUp(t, t.TempDir(), "--shards", "1", "--token-file", keys.file)
			address, acked := lossyProxy(t, up.url)
			e.env = append(e.env, "STRANDLINE_SERVER="+address, "STRANDLINE_TOKEN="+keys.tokens["app"])

			produced, _ := e.start(t, program, "produce"+ext)
			produced("e1.t1.2") // the retry stored nothing
			followed, _ := e.start(t, program, "follow"+ext)
			consumed, stop := e.start(t, program, "consume"+ext)
			followed("order 1", "order 2")
			consumed("order 1", "order 2")
			select {
			case <-acked:
			case <-time.After(3 * time.Minute):
				t.Fatal("the acknowledgement was not retried")
			}
			stop()

			consumed, _ = e.start(t, program, "consume"+ext)
			cli(t, `{"id":3}`, "append", "shop/orders", "--server", up.url, "--token-from", keys.from("app")).want(t, exitOK)
			followed("order 3")
			consumed("order 3")
		})
	}
}

func TestDuckDBExample(t *testing.T) {
	t.Parallel()
	e := newExamples(t, "languages.md", "python3", "-c", "import duckdb")
	up := startUp(t, t.TempDir(), "--shards", "2")
	const events = `{"to":"shop/a","id":1,"total":30}` + "\n" + `{"to":"shop/b","id":2,"total":12}` + "\n" + `{"to":"other","id":3,"total":1}`
	for _, ack := range []string{"shared", "local"} {
		cli(t, events, "append", "--key-field", "to", "--ack", ack, "--server", up.url).want(t, exitOK)
	}
	// An empty home directory has no DuckDB extensions, and must have none afterwards.
	home := t.TempDir()
	e.env = append(e.env, "HOME="+home, "STRANDLINE_SERVER="+up.url, "PATH="+filepath.Dir(buildBinary(t))+":"+os.Getenv("PATH"))
	printed, _ := e.start(t, "bash", "export.sh")
	printed("[('shop/a', 2, 60), ('shop/b', 2, 24)]")
	if file, err := os.ReadFile(filepath.Join(e.dir, "shop.parquet")); err != nil || !strings.HasPrefix(string(file), "PAR1") {
		t.Errorf("no Parquet file: %v", err)
	}
	if found, _ := filepath.Glob(home + "/.duckdb/extensions/*"); len(found) > 0 {
		t.Errorf("DuckDB downloaded %v", found)
	}
}

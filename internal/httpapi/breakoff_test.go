package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/segment"
)

// serveBoth serves h as the command does, with and without TLS.
func serveBoth(t *testing.T, h http.Handler) (plain, secure *httptest.Server) {
	t.Helper()
	plain, secure = httptest.NewUnstartedServer(nil), httptest.NewUnstartedServer(nil)
	plain.Config, secure.Config = NewServer(h, discard()), NewServer(h, discard())
	plain.Start()
	secure.StartTLS()
	t.Cleanup(plain.Close)
	t.Cleanup(secure.Close)
	return plain, secure
}

// behindNginx returns the URL of an nginx that has no setting but the upstream.
func behindNginx(t *testing.T, upstream string) string {
	t.Helper()
	nginx, err := exec.LookPath("nginx")
	if err != nil {
		if nginx, err = exec.LookPath("/usr/sbin/nginx"); err != nil {
			t.Skip("needs nginx")
		}
	}
	free, err := child.ReserveAddress() // an ephemeral port may be taken before nginx has started
	if err != nil {
		t.Fatal(err)
	}
	dir, address := t.TempDir(), free.String()
	conf := fmt.Sprintf(`events {} http { access_log off;
		client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
		server { listen %s; location / { proxy_pass %s; } } }`, address, upstream)
	cmd := exec.CommandContext(t.Context(), nginx, "-p", dir, "-c", "nginx.conf", "-e", "stderr", "-g", "daemon off; master_process off; pid nginx.pid;")
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(conf), 0o600), cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if conn, err := net.Dial("tcp", address); err == nil && conn.Close() == nil {
			return "http://" + address
		}
	}
	t.Fatal("nginx does not listen")
	return ""
}

func curlCommand(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("needs curl")
	}
	return exec.CommandContext(t.Context(), "curl", append([]string{"-fsSNk", "--noproxy", "*"}, args...)...)
}

// rowsThen serves so many rows of any stream, and then ends as the stream's name says.
func rowsThen(rows int) http.Handler {
	all := make([]segment.Seq, rows)
	for i := range all {
		all[i] = segment.Seq(i + 1)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b := &bucket{looks: [][]segment.Seq{all}}
		if strings.Contains(r.URL.Path, "/lost/") {
			b.err = coldload.ErrLost
		}
		handler(nil, b).ServeHTTP(w, r)
	})
}

// patientHandler can keep a connection from breaking until the reader has the error line. When its
// upstream fails, nginx discards what it has buffered for a slow reader.
type patientHandler struct {
	next   http.Handler
	reader atomic.Pointer[errorLineWatch] // nil if the connection breaks without waiting
}

func (h *patientHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if reader := h.reader.Swap(nil); reader != nil {
		defer func() {
			select {
			case <-reader.seen:
			case <-r.Context().Done():
			}
		}()
	}
	h.next.ServeHTTP(w, r)
}

// errorLineWatch collects a body, and closes seen at the end of its error line.
type errorLineWatch struct {
	body []byte
	last lastLine
	seen chan struct{}
	once sync.Once
}

func (w *errorLineWatch) Write(p []byte) (int, error) {
	w.body = append(w.body, p...)
	for line := range bytes.Lines(p) {
		if w.last.add(line); w.last.isError() {
			w.once.Do(func() { close(w.seen) })
		}
	}
	return len(p), nil
}

func TestFailedReadFailsForCurlAndThroughNginx(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for _, rows := range []int{2, 100_000} { // the larger response exceeds the sockets' buffers
		h, large := &patientHandler{next: rowsThen(rows)}, rows > 2
		plain, secure := serveBoth(t, h)
		proxy := behindNginx(t, plain.URL)
		for name, way := range map[string][]string{
			"directly": {plain.URL}, "HTTP/1.0": {plain.URL, "--http1.0"}, "with an end marker": {plain.URL, "-H", endMarkerHeader + ": true"},
			"nginx": {proxy}, "nginx and TLS": {behindNginx(t, secure.URL)},
		} {
			for _, format := range []string{"envelope", "lines", "raw"} {
				read := func(stream string) ([]byte, error) {
					out := &errorLineWatch{seen: make(chan struct{})}
					if large && strings.HasPrefix(name, "nginx") && format == "envelope" && stream == "lost" {
						h.reader.Store(out)
					}
					cmd := curlCommand(t, append([]string{way[0] + "/v1/streams/" + stream + "/rows?format=" + format}, way[1:]...)...)
					cmd.Stdout = out
					err := cmd.Run()
					return out.body, err
				}
				body, err := read("lost")
				if err == nil {
					t.Errorf("%d rows as %s, %s: the failed read succeeded", rows, format, name)
				}
				if format == "envelope" && (bytes.Count(body, []byte("\n")) != rows+1 || !bytes.Contains(body, []byte(`"code":"lost"`))) {
					t.Errorf("%d rows, %s: got %d lines, or no error line", rows, name, bytes.Count(body, []byte("\n")))
				}
				if body, err = read("whole"); err != nil || format == "lines" && bytes.Count(body, []byte("\n")) != rows {
					t.Errorf("%d rows as %s, %s: a complete read has %d bytes: %v", rows, format, name, len(body), err)
				}
			}
		}
		c, err := sdk.New(sdk.Config{URL: proxy, HTTP: plain.Client(), Patience: -1})
		if err != nil {
			t.Fatal(err)
		}
		if large {
			h.reader.Store(&errorLineWatch{}) // this client hangs up at the error line
		}
		if n, err := countItems(c.Rows(t.Context(), "lost", sdk.ReadOptions{})); n != rows || !errors.Is(err, sdk.ErrDamage) {
			t.Errorf("the client got %d of %d rows: %v", n, rows, err)
		}
	}
}

func TestClosingTheServerFailsReadsThroughNginx(t *testing.T) {
	t.Parallel()
	plain, secure := serveBoth(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Accel-Buffering", "no")
		_, err := io.WriteString(w, "row\n")
		if err = errors.Join(err, http.NewResponseController(w).Flush()); err != nil {
			t.Error(err)
		}
		<-r.Context().Done()
	}))
	for _, server := range []*httptest.Server{plain, secure} {
		cmd := curlCommand(t, behindNginx(t, server.URL))
		out, err := cmd.StdoutPipe()
		if err = errors.Join(err, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		_, err = io.ReadFull(out, make([]byte, len("row\n")))
		if err = errors.Join(err, Close(server.Config)); err != nil {
			t.Fatal(err)
		}
		if cmd.Wait() == nil {
			t.Errorf("%s: the interrupted read succeeded", server.URL)
		}
	}
}

func TestFailedFollowFailsForCurl(t *testing.T) {
	t.Parallel()
	for _, accept := range []string{ndjsonType, eventsType} {
		s := newSite(t, 1)
		s.append("s", "x")
		cmd := curlCommand(t, "-H", "Accept: "+accept, behindNginx(t, s.owner.URL)+"/v1/streams/s/rows?follow=true")
		out, err := cmd.StdoutPipe()
		s.must(errors.Join(err, cmd.Start()))
		_, err = out.Read(make([]byte, 1))
		s.must(err)
		close(s.stop)
		rest, err := io.ReadAll(out)
		s.must(err)
		if err := cmd.Wait(); err == nil || !bytes.Contains(rest, []byte(`"code":"closing"`)) {
			t.Errorf("%s: %q, %v", accept, rest, err)
		}
	}
}

func TestInterruptedForwardedReadIsAnError(t *testing.T) {
	const row, failure = "{}\n", errorLineStart + `{"code":"lost"}}` + "\n"
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	for name, c := range map[string]struct {
		kind, sent string
		aborts     bool
		added      int // error lines
	}{
		"between rows":        {ndjsonType, row, true, 1},
		"within a row":        {ndjsonType, row + "{", true, 0},
		"between payloads":    {bytesType, row, true, 0},
		"with an error":       {ndjsonType, row + failure, true, 0},
		"from an older owner": {ndjsonType, row + failure, false, 0},
	} {
		b.routes.Store(new(http.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", c.kind)
			_, err := io.WriteString(w, c.sent)
			if err = errors.Join(err, http.NewResponseController(w).Flush()); err != nil {
				t.Error(err)
			}
			if c.aborts {
				panic(http.ErrAbortHandler)
			}
		}))))
		resp, err := a.Client().Get(a.URL + stream + "/rows")
		a.site.must(err)
		body, err := io.ReadAll(resp.Body)
		a.site.must(resp.Body.Close())
		added, passed := strings.CutPrefix(string(body), c.sent)
		if !errors.Is(err, io.ErrUnexpectedEOF) || !passed || strings.Count(added, errorLineStart+`{"status":503`) != c.added {
			t.Errorf("%s: %q, %v", name, body, err)
		}
	}
}

func FuzzLastLine(f *testing.F) {
	f.Add([]byte("{}\n"+errorLineStart+"{}}\n"), uint8(4))
	f.Add([]byte(errorLineStart+"{}}\n\n"), uint8(0))
	f.Fuzz(func(t *testing.T, body []byte, size uint8) {
		var last lastLine
		for rest := body; len(rest) > 0; {
			n := min(len(rest), int(size)+1)
			last.add(rest[:n])
			rest = rest[n:]
		}
		lines := strings.Split(string(body), "\n")
		n := len(lines)
		if want := n > 1 && lines[n-1] == "" && strings.HasPrefix(lines[n-2], errorLineStart); last.isError() != want {
			t.Errorf("got %v", last.isError())
		}
	})
}

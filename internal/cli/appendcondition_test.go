package cli

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

func TestAppendIfLast(t *testing.T) {
	w := startWriter(t, shared(t), t.TempDir())
	ifLast := func(args ...string) result {
		return cli(t, "a\nb\n", with([]string{"append", "s", "--server", w.url, "--if-last"}, args...)...)
	}
	ifLast("none").want(t, exitOK, "e1.t1.2")
	ifLast("none").want(t, exitFailed, "e1.t1.2", "condition-failed")
	for range 2 {
		ifLast("e1.t1.2", "--producer", "p", "--sequence", "1").want(t, exitOK, "e1.t1.4")
	}
	ifLast("").want(t, exitUsage, "if-last")
	ifLast("last").want(t, exitUsage, "if-last")
	for format, empty := range map[string]string{"lines": "", "json": "[]", "envelope": "\n"} {
		cli(t, empty, "append", "s", "--server", w.url, "--if-last", "none", "--format", format).want(t, exitUsage, "--if-last")
	}
}

func TestIfLastAfterLostResponse(t *testing.T) {
	w := startWriter(t, shared(t), t.TempDir())
	target, err := url.Parse(w.url)
	stopOnError(t, err)
	var lose atomic.Int64 // responses still to be dropped
	relay := httputil.NewSingleHostReverseProxy(target)
	relay.Transport = &http.Transport{DisableKeepAlives: true}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && lose.Add(-1) >= 0 {
			relay.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		relay.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	ifEmpty := func(args ...string) result {
		return cli(t, "x\n", with([]string{"append", "--server", proxy.URL, "--if-last", "none"}, args...)...)
	}

	lose.Store(1)
	ifEmpty("retried").want(t, exitOK, "1 row")

	// A command that stops retrying prints the flags that recover its result.
	lose.Store(1000)
	failed := ifEmpty("rerun", "--retry-for", "0")
	flags := regexp.MustCompile(`(--producer) "(.+)" (--sequence) (\d+)`).FindStringSubmatch(failed.err)
	if failed.code == exitOK || flags == nil {
		t.Fatalf("without a response: %+v", failed)
	}
	lose.Store(0)
	ifEmpty("rerun").want(t, exitFailed, "condition-failed")
	ifEmpty(with(flags[1:], "rerun")...).want(t, exitOK, "1 row")

	c, err := client.New(client.Config{URL: proxy.URL})
	stopOnError(t, err)
	rows, o := []segment.Row{{Payload: []byte("x")}}, client.AppendOptions{IfLast: "none"}
	lose.Store(1)
	_, err = c.Append(t.Context(), "lock", rows, o)
	stopOnError(t, err)

	// Other callers lose, although their bytes equal the winner's.
	if _, err := c.Append(t.Context(), "lock", rows, o); !errors.Is(err, client.ErrCondition) {
		t.Errorf("a second call: %v", err)
	}
	if _, err := c.NewMultiAppender(o).Append(t.Context(), map[string][]segment.Row{"lock": rows}); !errors.Is(err, client.ErrConfig) {
		t.Errorf("a MultiAppender: %v", err)
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, w.url+"/v1/streams/lock/rows?if_last=none", strings.NewReader("x"))
	stopOnError(t, err)
	resp, err := proxy.Client().Do(req)
	stopOnError(t, err)
	body, err := io.ReadAll(resp.Body)
	stopOnError(t, errors.Join(err, resp.Body.Close()))
	if resp.StatusCode != http.StatusPreconditionFailed || !strings.Contains(string(body), "Idempotency-Key") {
		t.Errorf("without a key: %d %s", resp.StatusCode, body)
	}
}

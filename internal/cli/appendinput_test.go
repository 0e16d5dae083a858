package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/bulk"
	"github.com/strandline/strandline/internal/httpapi"
)

func TestAppendFitsServerLimits(t *testing.T) {
	up := startUp(t, t.TempDir())
	many := strings.Repeat("\n", httpapi.MaxRows+1)
	cli(t, many, "append", "s", "--server", up.url).want(t, exitOK, "262145")
	cli(t, many, "append", "s", "--server", up.url, "--producer", "p", "--sequence", "1").want(t, exitFailed, "--producer")
	cli(t, strings.Repeat("x", bulk.MaxLineBytes), "append", "s", "--server", up.url).want(t, exitOK, "1 row")
}

func TestRetryFor(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 1, 2:
			panic(http.ErrAbortHandler)
		case 3: // a reader, which only --retry-for waits out
			w.WriteHeader(http.StatusNotImplemented)
			return
		}
		_, _ = io.WriteString(w, `{"epoch":1,"first":1,"last":1,"rows":1}`) // the command checks it
	}))
	defer server.Close()
	cli(t, "x\n", "append", "s", "--server", server.URL, "--retry-for", "-1s").want(t, exitUsage, "--retry-for")
	cli(t, "x\n", "append", "s", "--server", server.URL, "--retry-for", "0").want(t, exitUnavailable)
	cli(t, "x\n", "append", "s", "--server", server.URL, "--retry-for", "5m").want(t, exitOK, "1 row")
}

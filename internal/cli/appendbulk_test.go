package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

// numberedLines returns lines of about 1 KiB for three streams in turn.
func numberedLines(n int) string {
	var lines strings.Builder
	for i := range n {
		fmt.Fprintf(&lines, `{"k":"s%d","n":%d,"pad":"%01000d"}`+"\n", i%3, i, 0)
	}
	return lines.String()
}

// The input stays open, so only its pause can make the command ask for the acknowledgement.
func TestBulkAppendResendsWhatATakeoverDropped(t *testing.T) {
	t.Parallel()
	tier := shared(t)
	cli(t, "", with([]string{"topology", "set", "--shards", "1"}, tier...)...).want(t, exitOK)
	old := startWriter(t, tier, t.TempDir(), "--segment-age", "1h")
	balancer, sendTo := switchingProxy(t, old.url)
	target, err := url.Parse(balancer)
	stopOnError(t, err)
	var confirms atomic.Int64
	replaced := make(chan struct{})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/confirm") {
			confirms.Add(1)
			select {
			case <-replaced:
			case <-t.Context().Done():
			}
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	lines := numberedLines(6000)
	in, pipe := io.Pipe()
	var out, errs lockedBuffer
	code := make(chan int, 1)
	go func() {
		input := io.MultiReader(strings.NewReader(lines), in)
		code <- run(t.Context(), []string{"append", "s", "--ack", "shared", "--server", front.URL}, streams{in: input, out: &out, err: &errs})
	}()
	eventually(t, "the command asks for a confirmation", func() bool { return confirms.Load() > 0 })
	sendTo(startWriter(t, tier, t.TempDir(), "--steal").url)
	old.stop()
	<-old.done // it is fenced, and fails because it has rows to publish
	old.done = nil
	close(replaced)
	stopOnError(t, pipe.Close())
	result{code: <-code, out: out.String(), err: errs.String()}.want(t, exitOK, "seq 1 to 6000")
	if got := cli(t, "", with([]string{"cat", "s"}, tier...)...).out; got != lines {
		t.Errorf("the bucket has %d lines, want the 6000 of the input in order", strings.Count(got, "\n"))
	}
}

func TestBulkAppendConfirmsTheRowsBeforeABadLine(t *testing.T) {
	t.Parallel()
	tier := sharedFour(t)
	w := startWriter(t, tier, t.TempDir(), "--segment-age", "1h")
	cli(t, numberedLines(3000)+"no json\n", "append", "--key-field", "k", "--ack", "shared", "--server", w.url).
		want(t, exitFailed, "line 3001", "acknowledged before the error: 3,000 rows")
	if got := strings.Count(cli(t, "", with([]string{"cat", "--prefix", "s"}, tier...)...).out, "\n"); got != 3000 {
		t.Errorf("the bucket has %d rows", got)
	}
}

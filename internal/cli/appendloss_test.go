package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/selftest/livecopy"
)

// TestAppendReportsLostRows replaces the owner in the middle of a pipe.
func TestAppendReportsLostRows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		published int // how many of the first two rows reach the bucket
		code      int
	}{
		"nothing lost":  {2, exitOK},
		"last row lost": {1, exitDamage},
		"all rows lost": {0, exitDamage},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tier := shared(t)
			cli(t, "", with([]string{"topology", "set", "--shards", "1"}, tier...)...).want(t, exitOK)
			old := startWriter(t, tier, t.TempDir(), "--segment-age", "1h", "--ack", "local")
			balancer, sendTo := switchingProxy(t, old.url)
			in, pipe := io.Pipe()
			var out, errs lockedBuffer
			code := make(chan int, 1)
			go func() {
				code <- run(t.Context(), []string{"append", "s", "--server", balancer}, streams{in: in, out: &out, err: &errs})
			}()
			for i, row := range []string{"one", "two"} {
				fmt.Fprintln(pipe, row)
				eventually(t, "the row is stored", func() bool { return strings.Contains(cli(t, "", "cat", "s", "--server", old.url).out, row) })
				if i < c.published {
					flushWriter(t, old.url)
				}
			}

			owner := startWriter(t, tier, t.TempDir(), "--steal")
			sendTo(owner.url)
			old.stop()
			<-old.done // it is fenced, and fails if it has rows to publish
			old.done = nil
			cli(t, "1\n2\n3\n", "append", "other", "--server", owner.url).want(t, exitOK) // takes the lost positions
			fmt.Fprintln(pipe, "three")
			if err := pipe.Close(); err != nil {
				t.Fatal(err)
			}

			got := result{code: <-code, out: out.String(), err: errs.String()}
			if got.want(t, c.code); c.code != exitOK {
				got.want(t, c.code, "e1.t1.2", "salvage", "some were lost")
			}
			cli(t, "", "cat", "s", "--server", owner.url).want(t, exitOK, "three")
		})
	}
}

// TestProducerAfterRebuild follows the instruction in the 409, and requires each row once.
func TestProducerAfterRebuild(t *testing.T) {
	t.Parallel()
	dir, restored := t.TempDir(), t.TempDir()
	args := func(dir string) []string {
		return []string{"writer", "--dir", dir, "--catalog", "sqlite://" + filepath.Join(dir, "catalog.db"), "--store", "standard=file://" + filepath.Join(dir, "bucket")}
	}
	w := start(t, with(args(dir), "--segment-age", "1h")...)
	send := func(row, producer, sequence, ack string) result {
		return cli(t, row, "append", "s", "--server", w.url, "--producer", producer, "--sequence", sequence, "--ack", ack)
	}
	send("published", "p", "1", "shared").want(t, exitOK)
	send("salvaged", "p", "2", "local").want(t, exitOK)
	for _, kept := range []string{"bucket", "writer"} { // the catalog is lost
		stopOnError(t, livecopy.Dir(filepath.Join(restored, kept), filepath.Join(dir, kept)))
	}
	cli(t, "", "rebuild", "--yes", "--assume-stopped", "--dir", restored).want(t, exitOK)
	w = start(t, args(restored)...)
	cli(t, "", "salvage", "--all", "--dir", restored).want(t, exitOK, "1 row")

	send("next", "p", "3", "local").want(t, exitFailed, "(sequence)", `"p/resumed-3"`, "salvage")
	send("next", "p/resumed-3", "1", "local").want(t, exitOK)
	cli(t, "", "cat", "s", "--server", w.url).wantOut(t, "published salvaged next")
}

func TestAppendReportsARepeat(t *testing.T) {
	t.Parallel()
	w := startWriter(t, shared(t), t.TempDir())
	args := []string{"append", "s", "--server", w.url, "--producer", "import", "--sequence", "1", "--ack", "shared"}
	if first := cli(t, "a\nb\n", args...); first.code != exitOK || first.err != "" {
		t.Fatalf("%+v", first)
	}
	cli(t, "", "rm", "s", "--server", w.url).want(t, exitOK)
	cli(t, "a\nb\n", args...).want(t, exitOK, "nothing new")
	if again := cli(t, "a\nb\n", with(args, "--json")...); !strings.Contains(again.out, `"repeated"`) {
		t.Errorf("%+v", again)
	}
}

func flushWriter(t *testing.T, server string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server+"/v1/flush", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("flush: status %d: %v", resp.StatusCode, err)
	}
}

// switchingProxy forwards to one server at a time.
func switchingProxy(t *testing.T, first string) (address string, sendTo func(server string)) {
	t.Helper()
	var target atomic.Pointer[url.URL]
	sendTo = func(server string) {
		target.Store(&url.URL{Scheme: "http", Host: strings.TrimPrefix(server, "http://")})
	}
	sendTo(first)
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target.Load()) }})
	t.Cleanup(proxy.Close)
	return proxy.URL, sendTo
}

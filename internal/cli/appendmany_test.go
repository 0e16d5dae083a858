package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

func TestKeyFieldAcrossOwners(t *testing.T) {
	const streams = 500
	tier := shared(t)
	a := startWriter(t, tier, t.TempDir(), "--shards", "0-1")
	startWriter(t, tier, t.TempDir(), "--shards", "2-3")
	target, err := url.Parse(a.url)
	if err != nil {
		t.Fatal(err)
	}
	var requests atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	defer proxy.Close()
	var in strings.Builder
	for i := range 2 * streams {
		fmt.Fprintf(&in, `{"k":%d,"n":%d}`+"\n", i%streams, i)
	}
	cli(t, in.String(), "append", "--key-field", "k", "--ack", "shared", "--server", proxy.URL).want(t, exitOK, "500 streams")
	if n := requests.Load(); n != 1 {
		t.Errorf("%d requests at the first writer, want one append", n)
	}
	rows := 0
	for shard := range 4 {
		rows += strings.Count(cli(t, "", with([]string{"scan", fmt.Sprint(shard)}, tier...)...).out, "\n")
	}
	if rows != 2*streams {
		t.Errorf("the bucket has %d rows, want %d", rows, 2*streams)
	}
}

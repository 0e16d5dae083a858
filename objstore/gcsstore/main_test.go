package gcsstore

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/gcstest"
)

// TestMain names a credentials file, so that no test can fall back to a metadata server.
func TestMain(m *testing.M) {
	if err := os.Setenv(credentialsVariable, os.DevNull); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

var once = objstore.PutOptions{IfNoneMatch: true}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantKind(t *testing.T, err, kind error) {
	t.Helper()
	if !errors.Is(err, kind) {
		t.Errorf("got %v, want %v", err, kind)
	}
}

func serve(t *testing.T, handle http.HandlerFunc) string {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	return server.URL
}

// dial returns a driver without the limit on rewrites, under which the suite's counter takes two minutes.
func dial(t *testing.T, cfg Config) *Driver {
	t.Helper()
	cfg.Bucket, cfg.Prefix = cmp.Or(cfg.Bucket, gcstest.Bucket), cmp.Or(cfg.Prefix, "prod")
	d, err := Dial(t.Context(), cfg)
	must(t, err)
	t.Cleanup(func() { must(t, d.Close()) })
	d.rewrites.interval = 0
	return d
}

func scripted(t *testing.T, handle http.HandlerFunc) *Driver {
	return dial(t, Config{Endpoint: serve(t, handle)})
}

// site is one bucket, with a direct driver and one that goes through the fault proxy.
type site struct {
	bucket          *gcstest.Server
	proxy           *faultproxy.Proxy
	direct, through *Driver
}

func newSite(t *testing.T) site {
	bucket := gcstest.New()
	s := siteAt(t, serve(t, bucket.ServeHTTP))
	s.bucket = bucket
	return s
}

func siteAt(t *testing.T, endpoint string) site {
	proxy, err := faultproxy.Start(faultproxy.Config{Upstream: endpoint})
	must(t, err)
	t.Cleanup(func() { must(t, proxy.Close()) })
	return site{proxy: proxy, direct: dial(t, Config{Endpoint: endpoint}), through: dial(t, Config{Endpoint: "http://" + proxy.Endpoint()})}
}

func (s site) inject(op objstore.Op, times int, fault faultproxy.Fault) {
	s.proxy.Add(&faultproxy.Rule{Name: string(op), Ops: []objstore.Op{op}, Times: times, Fault: fault})
}

func (s site) wantNames(t *testing.T, want ...string) {
	t.Helper()
	if got := s.bucket.Names(); !slices.Equal(got, want) {
		t.Errorf("the bucket holds %q, want %q", got, want)
	}
	if unhit := s.proxy.Unhit(); len(unhit) > 0 {
		t.Errorf("faults were not injected: %q", unhit)
	}
}

func googleError(status int, reason string) faultproxy.Status {
	w := httptest.NewRecorder()
	gcstest.Refuse(w, status, reason, http.StatusText(status))
	return faultproxy.Status{Code: status, ContentType: "application/json", Body: w.Body.String()}
}

func put(ctx context.Context, d *Driver, opts objstore.PutOptions) (objstore.Info, error) {
	return d.Put(ctx, "key", strings.NewReader("x"), 1, opts)
}

func read(ctx context.Context, d *Driver) (string, error) {
	body, _, err := d.Get(ctx, "key", objstore.Whole, "")
	if err != nil {
		return "", err
	}
	got, err := io.ReadAll(body)
	return string(got), errors.Join(err, body.Close())
}

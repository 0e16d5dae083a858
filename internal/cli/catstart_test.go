package cli

import (
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/recovery/witness"
)

// depthProxy measures the longest sequence of requests that each start after the previous response.
type depthProxy struct {
	next http.Handler
	// together requests must arrive before any is served, so that speed does not affect the result.
	together int
	arrived  chan struct{}

	mu               sync.Mutex
	requests         []string
	responded, depth int
}

func (p *depthProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	depth := p.responded + 1
	p.depth = max(p.depth, depth)
	if p.requests = append(p.requests, r.URL.RequestURI()); len(p.requests) == p.together {
		close(p.arrived)
	}
	p.mu.Unlock()
	select {
	case <-p.arrived:
	case <-time.After(20 * time.Second):
	}
	p.mu.Lock()
	p.responded = max(p.responded, depth)
	p.mu.Unlock()
	p.next.ServeHTTP(w, r)
}

func TestColdCatSendsItsChecksTogether(t *testing.T) {
	t.Parallel()
	server := realstore.Minio(t)
	bucket := server.NewBucket(t)
	storeAt := func(bucket, endpoint string) string {
		return "standard=s3://" + bucket + "?region=us-east-1&path-style=true&endpoint=" + endpoint
	}
	const rowBytes = 1 << 10
	// write appends several chunks of incompressible rows, so that a read needs a footer once they are settled.
	write := func(dir, bucket string) {
		db, err := strandline.Open(t.Context(), strandline.Options{Dir: dir, Stores: []string{storeAt(bucket, server.URL)}, Shards: 2})
		stopOnError(t, err)
		for range 12 {
			rows := make([][]byte, 256)
			for i := range rows {
				rows[i] = make([]byte, rowBytes)
				_, _ = rand.Read(rows[i])
			}
			_, err = db.Append(t.Context(), "s", rows...)
			stopOnError(t, err)
		}
		stopOnError(t, db.Close())
	}
	catFirst := func(source, dir, store string) result {
		return cli(t, "", "cat", source, "--limit", "1", "--catalog", "sqlite://"+filepath.Join(dir, "catalog.db"), "--store", store)
	}
	dir, stale, other := t.TempDir(), t.TempDir(), t.TempDir()
	write(dir, bucket)
	stopOnError(t, os.CopyFS(stale, os.DirFS(dir)))
	write(dir, bucket)
	cli(t, "", "auditor", "--once", "--settle-age", "0s", "--dir", dir, "--store", storeAt(bucket, server.URL)).want(t, exitOK)
	write(other, server.NewBucket(t))

	upstream, err := url.Parse(server.URL)
	stopOnError(t, err)
	direct := httputil.NewSingleHostReverseProxy(upstream)
	// The listing, the deployment ID, the witness, and the head and next slot of each chain.
	for source, checks := range map[string]int{"s": 5, "--prefix=s": 7} {
		// The guard repeats its checks after a slow catalog call, so a busy machine gets several attempts.
		for attempt := 1; ; attempt++ {
			p := &depthProxy{next: direct, together: checks, arrived: make(chan struct{})}
			proxy := httptest.NewServer(p)
			r := catFirst(source, dir, storeAt(bucket, proxy.URL))
			proxy.Close()
			r.want(t, exitOK)
			wantBytes, depth, reads := rowBytes+1, 3, 2 // the checks, then one footer and one chunk
			if source != "s" {
				// A scan reads ahead. How far it gets, and which of those requests overlap, depends on timing.
				reads = strings.Count(strings.Join(p.requests, "\n"), "/obj/")
				wantBytes, depth = wantBytes+len("s\t"), 1+reads
			}
			if len(r.out) != wantBytes {
				t.Fatalf("cat %s printed %d bytes, want one row", source, len(r.out))
			}
			if p.depth <= depth && len(p.requests) <= checks+reads {
				t.Logf("cat %s: %d requests, %d in sequence", source, len(p.requests), p.depth)
				break
			}
			if attempt == 5 {
				t.Fatalf("cat %s: %d sequential requests, want at most %d:\n%s", source, p.depth, depth, strings.Join(p.requests, "\n"))
			}
		}
	}

	// Without the witness, only the chain's head and next slot show that a catalog is stale.
	noWitness := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, witness.Key) {
			direct.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, "<Error><Code>NoSuchKey</Code></Error>")
	}))
	defer noWitness.Close()
	for _, source := range []string{"s", "--prefix=s"} {
		catFirst(source, dir, storeAt(bucket, noWitness.URL)).want(t, exitOK)

		for name, r := range map[string]result{
			"a stale catalog":              catFirst(source, stale, storeAt(bucket, server.URL)),
			"a stale chain":                catFirst(source, stale, storeAt(bucket, noWitness.URL)),
			"another deployment's catalog": catFirst(source, other, storeAt(bucket, server.URL)),
			"a missing bucket":             catFirst(source, dir, storeAt(bucket+"-missing", server.URL)),
		} {
			if r.code == exitOK || r.out != "" {
				t.Errorf("with %s, cat %s printed %d bytes and exited with %d: %s", name, source, len(r.out), r.code, r.err)
			}
			t.Logf("%s: %s", name, r.err)
		}
	}
}

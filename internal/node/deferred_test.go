//go:build unix

package node

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// outage is a writer's deployment behind a proxy that can respond in the bucket's place.
type outage struct {
	*testing.T
	cfg     Config
	respond atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
	writes  atomic.Int64 // that reached the bucket
}

func newOutage(t *testing.T, s *realstore.Server) *outage {
	o := &outage{T: t}
	target, err := url.Parse(s.URL)
	o.must(err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if respond := o.respond.Load(); respond != nil && (*respond)(w, r) {
			return
		}
		if r.Method == http.MethodPut {
			o.writes.Add(1)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	o.cfg = Config{
		Dir: t.TempDir(), Patient: true, Check: BucketCheck(doctor.Options{}, slog.New(slog.DiscardHandler)),
		Stores: []string{"standard=minio://" + front.Listener.Addr().String() + "/" + s.NewBucket(t) + "/logs?tls=false"},
	}
	n, w := o.start()
	o.append(w, localtier.AckShared)
	o.must(errors.Join(w.Close(t.Context()), n.Close()))
	return o
}

func (o *outage) must(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

// serve sends a fixed response to the requests whose URL contains part.
func (o *outage) serve(part string, status int, body string) {
	respond := func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.Contains(r.URL.String(), part) {
			return false
		}
		w.WriteHeader(status)
		_, _ = w.Write([]byte(body))
		return true
	}
	o.respond.Store(&respond)
}

func (o *outage) begin() { o.serve("", http.StatusBadGateway, "") }

func (o *outage) start() (*Node, *localtier.Writer) {
	o.Helper()
	n, err := Open(o.Context(), o.cfg, ModeCreate)
	o.must(err)
	top, err := n.Bootstrap(o.Context(), 1)
	o.must(err)
	options := n.WriterOptions(top)
	options.Config.MinFreeDisk = -1
	w, err := localtier.Open(o.Context(), options)
	o.must(err)
	return n, w
}

func (o *outage) append(w *localtier.Writer, ack localtier.Ack) {
	o.Helper()
	_, err := w.Append(o.Context(), "s", []segment.Row{{Payload: []byte("x")}}, ack)
	o.must(err)
}

func (o *outage) refused(cfg Config, want error) {
	o.Helper()
	n, err := Open(o.Context(), cfg, ModeCreate)
	if err == nil {
		o.must(n.Close())
	}
	if !errors.Is(err, want) {
		o.Errorf("the start returned %v, want %v", err, want)
	}
}

const deniedBody = "<Error><Code>InvalidAccessKeyId</Code></Error>"

func TestWriterRestartsWithoutItsBucket(t *testing.T) {
	s := realstore.Own(t, realstore.KindMinio, false)
	t.Setenv("AWS_ACCESS_KEY_ID", s.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s.SecretKey)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")

	t.Run("and publishes when it returns", func(t *testing.T) {
		o := newOutage(t, s)
		o.begin()
		n, w := o.start()
		o.append(w, localtier.AckLocal)
		o.must(errors.Join(w.Ready(), n.BucketsVerified(), n.Stale()))
		o.respond.Store(nil)
		o.append(w, localtier.AckShared)
		o.must(errors.Join(n.BucketsVerified(), w.Close(t.Context()), n.Close()))
	})

	for name, c := range map[string]struct {
		part, body string
		status     int
	}{
		"but not to a bucket that refuses its key": {"", deniedBody, http.StatusForbidden},
		"but not to an emptied bucket":             {segment.StampKey(), "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOutage(t, s)
			o.begin()
			n, w := o.start()
			o.append(w, localtier.AckLocal)
			writes := o.writes.Load()
			o.serve(c.part, c.status, c.body)
			for end := time.Now().Add(time.Minute); n.BucketsVerified() == nil; time.Sleep(10 * time.Millisecond) {
				if n.deferred[0].begin(); time.Now().After(end) {
					t.Fatal("the writer is still ready")
				}
			}
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			if err := w.Close(ctx); err == nil || o.writes.Load() != writes {
				t.Errorf("close: %v, after %d writes", err, o.writes.Load()-writes)
			}
			o.must(n.Close())
		})
	}

	t.Run("only with the same store and valid credentials", func(t *testing.T) {
		o := newOutage(t, s)
		o.serve("", http.StatusForbidden, deniedBody)
		o.refused(o.cfg, objstore.ErrDenied)
		o.begin()
		other := o.cfg
		other.Stores = []string{strings.Replace(o.cfg.Stores[0], "/logs", "/typo", 1)}
		o.refused(other, objstore.ErrUnavailable)
		fresh := o.cfg
		fresh.Catalog, fresh.Dir = "sqlite://"+o.cfg.Dir+"/catalog.db", t.TempDir()
		o.refused(fresh, objstore.ErrUnavailable)
	})

	t.Run("unless the catalog lost a mark that it saw", func(t *testing.T) {
		o := newOutage(t, s)
		n, err := Open(t.Context(), o.cfg, ModeCreate)
		o.must(err)
		state := n.Direct
		old, err := state.GetState(t.Context(), witness.StateKey)
		o.must(err)
		o.must(n.Witness.Advance(t.Context()))
		_, err = state.UpdateState(t.Context(), catalog.StateChange{Key: witness.StateKey, Value: old.Value, Expect: catalog.AnyVersion})
		o.must(errors.Join(err, n.Close()))
		o.begin()
		o.refused(o.cfg, catalog.ErrRolledBack)
	})

	t.Run("or with versioning enabled", func(t *testing.T) {
		o := newOutage(t, s)
		o.serve("versioning", http.StatusOK, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		n, w := o.start()
		o.append(w, localtier.AckShared)
		events, err := n.Catalog.AuditRows(t.Context(), 0, 100)
		o.must(errors.Join(err, w.Close(t.Context()), n.Close()))
		if !slices.ContainsFunc(events, func(e catalog.AuditRow) bool { return e.Kind == "versioning" }) {
			t.Errorf("no alarm in %+v", events)
		}
		fresh := o.cfg
		fresh.Catalog, fresh.Dir = "sqlite://"+o.cfg.Dir+"/catalog.db", t.TempDir()
		o.refused(fresh, ErrUnfit)
	})
}

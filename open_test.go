package strandline_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open cancels the context of Open at once, which must not affect the DB.
func open(t testing.TB, o strandline.Options) *strandline.DB {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	db, err := strandline.Open(ctx, o)
	noError(t, err)
	t.Cleanup(func() { noError(t, db.Close()) })
	return db
}

func payloads(ctx context.Context, db *strandline.DB, stream string, o strandline.ReadOptions) (out []string, _ error) {
	var kept []strandline.Row
	for row, err := range db.Rows(ctx, stream, o) {
		if err != nil {
			return nil, err
		}
		kept = append(kept, row)
	}
	for _, row := range kept {
		out = append(out, string(row.Payload))
	}
	return out, nil
}

func TestReshardUnderLoad(t *testing.T) {
	t.Parallel()
	ctx, o := t.Context(), strandline.Options{Dir: t.TempDir(), Shards: 2}
	db, reader := open(t, o), open(t, strandline.Options{Dir: o.Dir, ReadOnly: true})
	want := []string{"", "two\nlines", "\xff\x00"}
	last, err := db.Append(ctx, "s", nil, []byte(want[1]), []byte(want[2]))
	noError(t, err)
	noError(t, db.Flush(ctx))
	n, err := node.Open(ctx, node.Config{Dir: o.Dir}, node.ModeWrite)
	noError(t, err)
	defer func() { noError(t, n.Close()) }()

	g, running := errgroup.WithContext(ctx)
	g.Go(func() error {
		return (&node.Reshard{Node: n, Drain: time.Hour}).Run(running, node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
			top.Shards = 3
			return top, nil
		}})
	})
	g.Go(func() (err error) {
		for err == nil && last.Epoch == 1 {
			want = append(want, strconv.Itoa(len(want)))
			last, err = db.Append(running, "s", []byte(want[len(want)-1]))
			time.Sleep(20 * time.Millisecond)
		}
		return errors.Join(err, db.Flush(running))
	})
	followed := make([][]string, 2)
	for i, source := range []*strandline.DB{db, reader} {
		g.Go(func() error {
			for row, err := range source.Rows(running, "s", strandline.ReadOptions{Follow: true}) {
				if followed[i] = append(followed[i], string(row.Payload)); err != nil || row.Epoch == 2 {
					return err
				}
			}
			return errors.New("the follower stopped early")
		})
	}
	noError(t, g.Wait())
	noError(t, db.Close())
	for i, source := range []*strandline.DB{open(t, o), reader} {
		got, err := payloads(ctx, source, "s", strandline.ReadOptions{})
		if err != nil || !slices.Equal(got, want) || !slices.Equal(followed[i], want) {
			t.Errorf("DB %d: read %q (%v), followed %q, want %q", i, got, err, followed[i], want)
		}
	}
}

// A limit bypasses the direct read from the bucket, so both paths must agree.
func TestDirectReadMatchesClient(t *testing.T) {
	t.Parallel()
	db := open(t, strandline.Options{Dir: t.TempDir()})
	for _, o := range []strandline.AppendOptions{{Ack: "shared"}, {}} {
		_, err := db.AppendRows(t.Context(), "s", []strandline.Record{{Payload: []byte("a")}, {Txn: []byte("b")}}, o)
		noError(t, err)
	}
	read := func(o strandline.ReadOptions) (out []string) {
		for row, err := range db.Rows(t.Context(), "s", o) {
			out = append(out, fmt.Sprint(row, err == nil))
		}
		return out
	}
	for _, start := range []string{"", "2", "1.0", "0.1", "1.1", "1.2", "1.3", "1.9", "2.1", "1.1x", "e1.t1.1", "e1.t1.2", "e1.t9.1", "1.18446744073709551615"} {
		for _, o := range []strandline.ReadOptions{{From: start}, {After: start}, {From: start, After: "1.1"}} {
			got := read(o)
			if o.Limit = 100; !slices.Equal(got, read(o)) {
				t.Errorf("%+v: read %v, want %v", o, got, read(o))
			}
		}
	}
}

func TestErrors(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	db := open(t, strandline.Options{Dir: dir})
	reader := open(t, strandline.Options{Stores: []string{"file://" + dir + "/bucket"}, Catalog: "sqlite://" + dir + "/catalog.db", ReadOnly: true})
	is := func(err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	at, err := db.Append(ctx, "s", []byte("a"), []byte("b"))
	noError(t, err)
	is(reader.Trim(ctx, "s", at.LastToken), strandline.ErrReadOnly)
	_, err = reader.Append(ctx, "s", nil)
	is(err, strandline.ErrReadOnly)
	noError(t, db.Trim(ctx, "s", at.LastToken))
	noError(t, db.Flush(ctx))
	_, err = strandline.Open(ctx, strandline.Options{Dir: dir})
	is(err, wal.ErrLocked)
	for _, source := range []*strandline.DB{reader, db} {
		_, err = payloads(ctx, source, "missing", strandline.ReadOptions{})
		is(err, strandline.ErrNoStream)
		_, err = payloads(ctx, source, "s", strandline.ReadOptions{From: at.FirstToken})
		is(err, strandline.ErrTrimmed)
		for _, err = range source.Rows(ctx, "s", strandline.ReadOptions{Follow: true}) {
			noError(t, source.Close()) // must not wait for this loop
		}
		is(err, strandline.ErrClosed)
		is(source.Flush(ctx), strandline.ErrClosed)
	}
}

func TestInvalidOptions(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	for named, o := range map[string]strandline.Options{
		"Options.Dir":     {},
		"Options.Catalog": {ReadOnly: true, Stores: []string{"file://" + missing}},
		"Options.Shards":  {Dir: missing, Shards: -1},
		missing:           {Dir: missing, ReadOnly: true},
	} {
		if _, err := strandline.Open(t.Context(), o); err == nil || !strings.Contains(err.Error(), named) {
			t.Errorf("%+v: error %v does not name %s", o, err, named)
		}
	}
	if _, err := os.Stat(missing); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a rejected Open created its directory: %v", err)
	}
}

// BenchmarkRows compares a read-only DB with package coldload, which does not copy rows.
func BenchmarkRows(b *testing.B) {
	const rows, size = 10_000, 1024
	ctx, dir := b.Context(), b.TempDir()
	db := open(b, strandline.Options{Dir: dir})
	batch := make([][]byte, rows)
	for i := range batch {
		for len(batch[i]) < size {
			batch[i] = fmt.Appendf(batch[i], "%016x", rand.Uint32())
		}
	}
	_, err := db.Append(ctx, "s", batch...)
	noError(b, errors.Join(err, db.Close()))
	db = open(b, strandline.Options{Dir: dir, ReadOnly: true})
	n, err := node.Open(ctx, node.Config{Dir: dir}, node.ModeCold)
	noError(b, err)
	defer func() { noError(b, n.Close()) }()
	cold, err := coldload.New(n.Catalog, n.Reads, coldload.Config{})
	noError(b, err)
	b.Run("DB", func(b *testing.B) {
		b.SetBytes(rows * size)
		for b.Loop() {
			for _, err := range db.Rows(ctx, "s", strandline.ReadOptions{}) {
				if err != nil {
					b.Fatal(err)
				}
			}
		}
	})
	b.Run("coldload", func(b *testing.B) {
		b.SetBytes(rows * size)
		for b.Loop() {
			for _, err := range cold.Rows(ctx, "s", segment.Pos{}, segment.Pos{}) {
				if err != nil {
					b.Fatal(err)
				}
			}
		}
	})
}

// misleadEnvironment makes any use of the usual AWS sources fail.
func misleadEnvironment(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_PROFILE", "absent")
	t.Setenv("AWS_ACCESS_KEY_ID", "environment")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "environment")
}

// urlsOfBothDrivers returns two stores in a bucket.
func urlsOfBothDrivers(endpoint, bucket string) []string {
	return []string{
		"s3://" + bucket + "/a?path-style=true&endpoint=" + endpoint,
		"minio://" + strings.TrimPrefix(endpoint, "http://") + "/" + bucket + "/b?tls=false",
	}
}

func TestEachDBHasItsOwnCredentials(t *testing.T) {
	server := realstore.Minio(t)
	stores := urlsOfBothDrivers(server.URL, server.NewBucket(t))
	misleadEnvironment(t)
	for _, store := range stores {
		o := strandline.Options{Dir: t.TempDir(), Shards: 1, Stores: []string{store}, Credentials: strandline.StaticCredentials(server.AccessKey, server.SecretKey, "")}
		db := open(t, o)
		o.ReadOnly = true
		reader := open(t, o)
		o.Credentials = strandline.StaticCredentials(server.AccessKey, "wrong-secret", "")
		if _, err := strandline.Open(t.Context(), o); !errors.Is(err, objstore.ErrDenied) || strings.Contains(err.Error(), "wrong-secret") {
			t.Errorf("%s with a wrong key: %v", store, err)
		}
		_, err := db.Append(t.Context(), "s", []byte("row"))
		noError(t, errors.Join(err, db.Flush(t.Context())))
		if got, err := payloads(t.Context(), reader, "s", strandline.ReadOptions{}); err != nil || len(got) != 1 {
			t.Errorf("%s: got %q, %v", store, got, err)
		}
	}
}

func TestCredentialsFunc(t *testing.T) {
	misleadEnvironment(t)
	var renewed atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code := "ExpiredToken"
		if r.Header.Get("X-Amz-Security-Token") == "token-2" {
			renewed.Store(true)
			code = "AccessDenied"
		}
		http.Error(w, "<Error><Code>"+code+"</Code></Error>", http.StatusForbidden)
	}))
	defer server.Close()
	refuse := func(store string, want error, credentials strandline.CredentialsFunc) {
		t.Helper()
		_, err := strandline.Open(t.Context(), strandline.Options{Dir: t.TempDir(), Stores: []string{store}, Credentials: credentials})
		if !errors.Is(err, want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: got %v, want %v", store, err, want)
		}
	}
	for _, store := range urlsOfBothDrivers(server.URL, "bucket") {
		calls, failure := 0, errors.New("hidden")
		refuse(store, objstore.ErrDenied, func(_ context.Context, given string) (strandline.Credentials, error) {
			if given != store {
				t.Errorf("called for %s, want %s", given, store)
			}
			calls++
			return strandline.Credentials{AccessKey: "key", SecretKey: "hidden", SessionToken: fmt.Sprint("token-", calls)}, nil
		})
		if !renewed.Swap(false) {
			t.Errorf("%s: the expired token was not replaced", store)
		}
		refuse(store, failure, func(context.Context, string) (strandline.Credentials, error) {
			return strandline.Credentials{}, failure
		})
		refuse(store, objstore.ErrDenied, strandline.StaticCredentials("", "", ""))
		refuse(store+"&profile=other", objstore.ErrInvalid, strandline.StaticCredentials("key", "hidden", ""))
	}
}

func TestCredentialsAreNotPrinted(t *testing.T) {
	keys := strandline.Credentials{AccessKey: "hidden", SecretKey: "hidden", SessionToken: "hidden"}
	var out strings.Builder
	fmt.Fprintf(&out, "%+v %#v", keys, &keys)
	slog.New(slog.NewJSONHandler(&out, nil)).Info("opening", "keys", keys, "nested", []strandline.Credentials{keys})
	if strings.Contains(out.String(), "hidden") {
		t.Error(out.String())
	}
}

func TestErrorsUseLibraryTerms(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	check := func(err, kind error, want string) {
		t.Helper()
		if err == nil || kind != nil && !errors.Is(err, kind) || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %v naming %q", err, kind, want)
		}
		for _, term := range []string{" --", "strandline up", "http://embedded", `{"below"`, "()"} {
			if strings.Contains(err.Error(), term) {
				t.Errorf("%q appears in: %v", term, err)
			}
		}
	}
	opening := func(o strandline.Options) error {
		_, err := strandline.Open(ctx, o)
		return err
	}
	check(opening(strandline.Options{Dir: t.TempDir(), Stores: []string{"foo"}}), nil, "Options.Stores")
	check(opening(strandline.Options{Dir: filepath.Join(dir, "missing"), ReadOnly: true}), nil, "Options.ReadOnly")
	check(opening(strandline.Options{Dir: dir, ReadOnly: true}), nil, "Options.ReadOnly")

	db := open(t, strandline.Options{Dir: dir, Shards: 1})
	second := strandline.Options{Dir: t.TempDir(), Stores: []string{"file://" + dir + "/bucket"}, Catalog: "sqlite://" + dir + "/catalog.db"}
	check(opening(second), localtier.ErrHeld, "embedded")
	other := t.TempDir()
	noError(t, open(t, strandline.Options{Dir: other}).Close())
	check(opening(strandline.Options{Dir: other, Stores: second.Stores}), nil, "Options.Catalog")
	check(opening(strandline.Options{Dir: other, CatalogSchema: "logs"}), nil, "Options.CatalogSchema")
	_, err := db.Append(ctx, "s", []byte("a"))
	noError(t, err)
	check(db.Trim(ctx, "s", ""), client.ErrInvalid, "Row.Position")
	noError(t, db.Close())
	check(db.Flush(ctx), strandline.ErrClosed, "flush")
}

func TestWarningsReachTheDefaultLog(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged) // where slog's default handler writes
	dir, server := t.TempDir(), realstore.Minio(t)
	misleadEnvironment(t)
	noError(t, os.MkdirAll(filepath.Join(dir, "buckets.json", "obstacle"), 0o700))
	db, err := strandline.Open(t.Context(), strandline.Options{
		Dir: dir, Stores: urlsOfBothDrivers(server.URL, server.NewBucket(t))[:1],
		Credentials: strandline.StaticCredentials(server.AccessKey, server.SecretKey, ""),
	})
	noError(t, err)
	noError(t, db.Close())
	if text := logged.String(); !strings.Contains(text, "buckets.json") || strings.Contains(text, "INFO") {
		t.Errorf("logged %q, want only the warning", text)
	}
}

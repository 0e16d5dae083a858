package gcsstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/export"
	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/gcstest"
	"github.com/strandline/strandline/segment"
)

// oneRow is an export's source.
type oneRow struct{}

func (oneRow) Start(context.Context, exportsource.Query) (exportsource.Start, error) {
	return exportsource.Start{}, nil
}

func (oneRow) Read(_ context.Context, _ exportsource.Query, c *exportsource.Cursor, h exportsource.Handler) (exportsource.Result, error) {
	if len(c.Known) > 0 {
		return exportsource.Result{}, nil
	}
	c.Known = map[string]segment.Pos{"s": {Epoch: 1, Seq: 1}}
	return exportsource.Result{}, h.Row(&exportsource.Row{Stream: "s", Pos: c.Known["s"], Payload: []byte("the row")})
}

func exportTo(t *testing.T, endpoint string, missing export.MissingFile) error {
	to, err := export.Open(t.Context(), "gs://logs/prod?endpoint="+endpoint, nil)
	must(t, err)
	_, err = export.Run(t.Context(), oneRow{}, to, export.Options{Format: export.NDJSON, Part: 1, Parts: 1, MissingFile: missing})
	return err
}

// killedAfter serves a process that reaches the bucket no more after so many writes.
func killedAfter(writes int64, bucket http.Handler) http.HandlerFunc {
	var seen atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			seen.Add(1)
		}
		if seen.Load() > writes {
			gcstest.Refuse(w, http.StatusForbidden, "forbidden", "killed")
			return
		}
		bucket.ServeHTTP(w, r)
	}
}

// moveFiles deletes the data files, and returns the number of their rows.
func moveFiles(t *testing.T, store *objstore.Store) (rows int) {
	for info, err := range store.List(t.Context(), "part-", "") {
		must(t, err)
		content, _, err := store.ReadAll(t.Context(), info.Key, info.Size)
		must(t, err)
		rows += strings.Count(string(content), "the row")
		_, err = store.Delete(t.Context(), []string{info.Key})
		must(t, err)
	}
	return rows
}

func TestKilledExportPublishesOnce(t *testing.T) {
	t.Parallel()
	// Three records, the marker, a part, the commit, compose, move, the cleanup, the list of streams and the confirmation.
	const allWrites = 11
	var cases sync.WaitGroup // they mostly wait for the limit on rewrites, so all run at once
	for writes := range int64(allWrites) {
		for _, moved := range []bool{false, true} {
			cases.Go(func() {
				t.Run(fmt.Sprintf("writes=%d,moved=%t", writes, moved), func(t *testing.T) { killAndResume(t, writes, moved) })
			})
		}
	}
	cases.Wait()
}

func killAndResume(t *testing.T, writes int64, moved bool) {
	bucket := gcstest.New()
	d := scripted(t, bucket.ServeHTTP)
	killed := httptest.NewServer(killedAfter(writes, bucket))
	err := exportTo(t, killed.URL, "")
	killed.Close() // waits for requests in flight
	if err == nil {
		t.Fatal("the export was not killed")
	}
	store, rows := newStore(t, d), 0
	if moved {
		rows = moveFiles(t, store)
	}
	err = exportTo(t, d.endpoint, "")
	if rows > 0 && errors.Is(err, export.ErrMissingFile) {
		err = exportTo(t, d.endpoint, export.FileMoved)
	}
	must(t, err)
	rows += moveFiles(t, store)
	if rows != 1 {
		t.Errorf("the row was exported %d times", rows)
	}
}

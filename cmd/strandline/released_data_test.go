//go:build unix

package main

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/check"
	"github.com/strandline/strandline/internal/pgserver"
)

// TestReleasedData opens deployments that the released binary wrote and was killed on.
// released_write_test.go describes their contents.
func TestReleasedData(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"sqlite", "postgres"} {
		t.Run(engine, func(t *testing.T) {
			if *releasedBinary != "" {
				writeDataSet(t, engine)
			}
			t.Run("restart", func(t *testing.T) { openDataSet(t, engine).checkRestart(t) })
			t.Run("takeover", func(t *testing.T) { openDataSet(t, engine).checkTakeover(t) })
		})
	}
}

// checkRestart starts on the released writer's disk, then compacts what the release wrote.
func (d *dataSet) checkRestart(t *testing.T) {
	w := start(t, d.writerArgs(filepath.Join(d.dir, "writer"))...)
	replayCalls(t, w.url, d.Local.Retries, d.Local.Reads, d.Consumers)
	w.end(t)
	d.checkBucket(t, d.Local)

	cli(t, "", d.settleArgs()...).want(t, exitOK)
	d.checkBucket(t, d.Local)

	// The producers and consumers now come from state that this version saved.
	w = start(t, d.writerArgs(t.TempDir())...)
	replayCalls(t, w.url, d.Local.Retries, d.Local.Reads, d.Consumers)
	cli(t, "new row\n", "append", "large", "--producer", "unpublished", "--sequence", "2", "--server", w.url).want(t, exitOK)
	cli(t, "", "cat", "large", "--server", w.url).want(t, exitOK, "new row\n")
}

// checkTakeover starts on an empty disk, with only the released bucket and catalog.
func (d *dataSet) checkTakeover(t *testing.T) {
	w := start(t, with(d.writerArgs(t.TempDir()), "--steal")...)
	replayCalls(t, w.url, d.Published.Retries, d.Published.Reads, d.Consumers)
	w.end(t)
	d.checkBucket(t, d.Published)
}

func (d *dataSet) checkBucket(t *testing.T, want recordedState) {
	t.Helper()
	r := start(t, d.args("reader")...)
	replayCalls(t, r.url, want.Reads)
	r.end(t)

	fsck := cli(t, "", d.args("fsck", "--deep", "--json")...)
	var report check.Report
	err := json.Unmarshal([]byte(fsck.out), &report)
	// The deleted stream's pack is pending garbage until an auditor removes it.
	onlyPending := report.Verdict == check.Garbage && report.GarbageTotal == report.PendingTotal
	if err != nil || report.Verdict != check.Clean && !onlyPending {
		t.Errorf("fsck: %v: %+v", err, fsck)
	}
}

// dataSet is a deployment, with the responses that the released binary gave for it.
type dataSet struct {
	Published recordedState // what the bucket holds
	Local     recordedState // the same plus the unpublished rows
	Consumers []recordedCall

	dir, catalog, archive string
}

type recordedState struct{ Retries, Reads []recordedCall }

// The files that an archive holds alongside the deployment.
const (
	responsesFile = "responses.json"
	dumpFile      = "catalog.sql"
)

func newDataSet(t *testing.T, engine string) *dataSet {
	t.Helper()
	d := &dataSet{dir: t.TempDir(), archive: filepath.Join("testdata", "released", engine+".zip")}
	d.catalog = "sqlite://" + filepath.Join(d.dir, "catalog.db")
	if engine == "postgres" {
		d.catalog = pgserver.NewDatabase(t)
	}
	return d
}

func openDataSet(t *testing.T, engine string) *dataSet {
	t.Helper()
	d := newDataSet(t, engine)
	archive, err := zip.OpenReader(d.archive)
	stopOnError(t, err)
	stopOnError(t, errors.Join(os.CopyFS(d.dir, archive), archive.Close()))
	responses, err := os.ReadFile(filepath.Join(d.dir, responsesFile))
	stopOnError(t, err)
	stopOnError(t, json.Unmarshal(responses, d))
	if engine == "postgres" {
		dump, err := os.ReadFile(filepath.Join(d.dir, dumpFile))
		stopOnError(t, err)
		conn, err := pgx.Connect(t.Context(), d.catalog)
		stopOnError(t, err)
		_, err = conn.Exec(t.Context(), string(dump))
		stopOnError(t, errors.Join(err, conn.Close(t.Context())))
	}
	return d
}

func (d *dataSet) args(args ...string) []string {
	return with(args, "--catalog", d.catalog, "--store", "standard=file://"+filepath.Join(d.dir, "bucket"))
}

func (d *dataSet) writerArgs(disk string) []string { return d.args("writer", "--dir", disk) }

func (d *dataSet) settleArgs() []string {
	return d.args("auditor", "--once", "--linger", "0s", "--settle-age", "0s", "--stream-object-min", "2KiB")
}

// recordedCall is an HTTP request and its response.
type recordedCall struct {
	Method, Path, Body string
	Header             http.Header
	Status             int
	Response           string
}

func (c recordedCall) send(t *testing.T, server string) recordedCall {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), c.Method, server+c.Path, strings.NewReader(c.Body))
	stopOnError(t, err)
	req.Header, req.Close = c.Header, true
	resp, err := http.DefaultClient.Do(req)
	stopOnError(t, err)
	body, err := io.ReadAll(resp.Body)
	stopOnError(t, errors.Join(err, resp.Body.Close()))
	c.Status, c.Response = resp.StatusCode, string(body)
	return c
}

func replayCalls(t *testing.T, server string, groups ...[]recordedCall) {
	t.Helper()
	for i, calls := range groups {
		if len(calls) == 0 {
			t.Fatalf("group %d has no recorded calls", i)
		}
		for _, want := range calls {
			if err := want.compare(want.send(t, server)); err != nil {
				t.Errorf("%s %s: %v", want.Method, want.Path, err)
			}
		}
	}
}

// varyingFields are an error's wording and request ID, and the fields that contain the owner's
// term, which rises at every start.
var varyingFields = []string{"title", "detail", "request_id", "term", "token", "first_token", "last_token"}

// compare requires the released status, lines and fields. New fields are allowed.
func (c recordedCall) compare(got recordedCall) error {
	wantLines, gotLines := slices.Collect(strings.Lines(c.Response)), slices.Collect(strings.Lines(got.Response))
	if got.Status != c.Status || len(gotLines) != len(wantLines) {
		return fmt.Errorf("status %d with %d lines, released %d with %d: %.500s", got.Status, len(gotLines), c.Status, len(wantLines), got.Response)
	}
	for i := range wantLines {
		var want, have map[string]json.RawMessage
		if err := errors.Join(json.Unmarshal([]byte(wantLines[i]), &want), json.Unmarshal([]byte(gotLines[i]), &have)); err != nil {
			return fmt.Errorf("line %d: %w", i+1, err)
		}
		for field, value := range want {
			if have[field] == nil || !slices.Equal(have[field], value) && !slices.Contains(varyingFields, field) {
				return fmt.Errorf("line %d: %s is %s, released %s", i+1, field, have[field], value)
			}
		}
	}
	return nil
}

func stopOnError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

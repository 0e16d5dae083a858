//go:build unix

package cli

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/recovery/check"
)

// firstRelease had none of the features in recordedFeatures.
const firstRelease = "de0f72b"

// TestReleasedData opens deployments that each released binary wrote and was killed on.
// released_write_test.go describes their contents.
func TestReleasedData(t *testing.T) {
	t.Parallel()
	all := releases(t)
	for i, release := range all {
		checks := map[string]func(*dataSet, *testing.T){"restart": (*dataSet).checkRestart, "takeover": (*dataSet).checkTakeover}
		if release != firstRelease {
			maps.Copy(checks, featureChecks)
		}
		for _, engine := range []string{"sqlite", "postgres"} {
			t.Run(release+"/"+engine, func(t *testing.T) {
				if testing.Short() && i < len(all)-1 {
					t.Skip("the quick tests cover the newest release")
				}
				t.Parallel()
				if *releasedBinary != "" && i == len(all)-1 {
					writeDataSet(t, release, engine)
				}
				for name, check := range checks {
					t.Run(name, func(t *testing.T) {
						t.Parallel()
						check(openRelease(t, release, engine), t)
					})
				}
			})
		}
	}
}

// checkRestart starts on the released writer's disk, then compacts what the release wrote.
func (d *dataSet) checkRestart(t *testing.T) {
	w := d.startWriter(t, filepath.Join(d.dir, "writer"))
	replayCalls(t, w.url, d.Local.Reads, d.Local.Retries, d.Local.Reads, d.Consumers)
	w.end(t)
	d.checkBucket(t, d.Local)

	cli(t, "", d.settleArgs()...).want(t, exitOK)
	d.checkBucket(t, d.Local)

	// The producers and consumers now come from state that this version saved.
	w = d.startWriter(t, t.TempDir())
	replayCalls(t, w.url, d.Local.Retries, d.Local.Reads, d.Consumers)
	cli(t, "new row\n", "append", "large", "--producer", "unpublished", "--sequence", "2", "--server", w.url).want(t, exitOK)
	cli(t, "", "cat", "large", "--server", w.url).want(t, exitOK, "new row\n")
}

// startWriter starts an automatic writer, which replaces a static one in the oldest data sets.
func (d *dataSet) startWriter(t *testing.T, disk string) *running {
	t.Helper()
	w := start(t, d.writerArgs(disk)...)
	if d.Features != nil {
		waitForShards(t, w.url, 2)
	}
	return w
}

func waitForShards(t *testing.T, server string, n int) {
	t.Helper()
	eventually(t, "the writer serves all shards", func() bool {
		return strings.Count(recordedCall{Method: "GET", Path: "/v1/shards"}.send(t, server).Response, `"serving"`) == n
	})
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
	d.checkConsistent(t)
}

func (d *dataSet) checkConsistent(t *testing.T) {
	t.Helper()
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
	Features  *recordedFeatures // nil for the first release
	Topics    *recordedTopics   // replaces the fields above in the data set of writeTopics
	Ledger    *recordedLedger   // likewise for writeLedger; writeMigration sets this and Published
	Backups   *recordedBackups  // for writeBackups, which also sets Published
	Erasures  *recordedErasures // for writeErasures, which also sets Published and Ledger

	dir, engine, catalog string
}

type recordedState struct{ Retries, Reads []recordedCall }

// The files that an archive holds alongside the deployment.
const (
	responsesFile = "responses.json"
	dumpFile      = "catalog.sql"
)

func newDataSet(t *testing.T, engine string) *dataSet {
	t.Helper()
	d := &dataSet{dir: t.TempDir(), engine: engine}
	d.useEmptyCatalog(t)
	return d
}

// useEmptyCatalog leaves the deployment as if its catalog were lost.
func (d *dataSet) useEmptyCatalog(t *testing.T) {
	t.Helper()
	if d.engine == "postgres" {
		d.catalog = pgserver.NewDatabase(t)
		return
	}
	path := filepath.Join(d.dir, "catalog.db")
	for _, suffix := range []string{"", "-wal", "-shm"} {
		stopOnError(t, os.RemoveAll(path+suffix))
	}
	d.catalog = "sqlite://" + path
}

func archivePath(release, engine string) string {
	return filepath.Join("testdata", "released", release, engine+".zip")
}

// openDataSet opens a deployment of the first release.
func openDataSet(t *testing.T, engine string) *dataSet {
	t.Helper()
	return openRelease(t, firstRelease, engine)
}

func openRelease(t *testing.T, release, engine string) *dataSet {
	t.Helper()
	return openArchive(t, archivePath(release, engine), engine)
}

func openArchive(t *testing.T, path, engine string) *dataSet {
	t.Helper()
	d := newDataSet(t, engine)
	archive, err := zip.OpenReader(path)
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
			// The first release read the shards of its second epoch without naming it, which is now refused.
			if strings.HasPrefix(want.Path, "/v1/shards/") && strings.HasSuffix(want.Path, "/rows") {
				want.Path += "?epoch=2"
			}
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
		if err := containsJSON(json.RawMessage(gotLines[i]), json.RawMessage(wantLines[i])); err != nil {
			return fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return nil
}

// containsJSON requires have to equal want, apart from new fields and varyingFields at any depth.
func containsJSON(have, want json.RawMessage) error {
	var errs []error
	var haveFields, wantFields map[string]json.RawMessage
	var haveItems, wantItems []json.RawMessage
	switch {
	case bytes.Equal(have, want):
	case json.Unmarshal(want, &wantFields) == nil && json.Unmarshal(have, &haveFields) == nil && wantFields != nil:
		for field, value := range wantFields {
			if err := containsJSON(haveFields[field], value); err != nil && (haveFields[field] == nil || !slices.Contains(varyingFields, field)) {
				errs = append(errs, fmt.Errorf("%s: %w", field, err))
			}
		}
	case json.Unmarshal(want, &wantItems) == nil && json.Unmarshal(have, &haveItems) == nil && len(wantItems) > 0 && len(haveItems) == len(wantItems):
		for i := range wantItems {
			errs = append(errs, containsJSON(haveItems[i], wantItems[i]))
		}
	default:
		return fmt.Errorf("got %s, released %s", have, want)
	}
	return errors.Join(errs...)
}

func TestContainsJSON(t *testing.T) {
	t.Parallel()
	const released = `{"a":[{"b":1}],"term":1}`
	for have, ok := range map[string]bool{
		released: true, `{"a":[{"b":1,"c":2}],"term":2,"d":3}`: true,
		`{"a":[{"b":2}],"term":1}`: false, `{"a":[{}],"term":1}`: false, `{"a":[],"term":1}`: false, `{"a":[{"b":1}]}`: false, `null`: false,
	} {
		if err := containsJSON(json.RawMessage(have), json.RawMessage(released)); (err == nil) != ok {
			t.Errorf("%s: %v", have, err)
		}
	}
}

func stopOnError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

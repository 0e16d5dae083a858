//go:build unix

package cli

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/strandline/strandline/segment"
)

var releasedBinary = flag.String("released-binary", "", "rewrite the newest release's data sets with this binary (make released-data)")

// dataSetWriter drives the released binary.
type dataSetWriter struct {
	*dataSet
	t       *testing.T
	server  *child
	retries []recordedCall
	flags   []string // of every writer

	keptLast string // the position at which trimmed-last is trimmed
}

// writeDataSet records the newest release. Older data sets are never rewritten; they came from
// earlier versions of this function.
//
// The deployment has three epochs, the second opened by a reshard and the third by a rebuild. It
// has stream objects, packs, unsettled slots, unpublished rows, trimmed and deleted streams, a
// consumer on each shard, and what released_features_test.go checks. In the last epoch, each
// storage stage holds an append by a named producer and one with an idempotency key.
func writeDataSet(t *testing.T, release, engine string) {
	w := &dataSetWriter{dataSet: newDataSet(t, engine), t: t}
	w.Features = &recordedFeatures{}
	w.direct("topology", "set", "--shards", "1")
	w.direct("grace", "--read-grace", "1s", "--orphan-grace", expiresWithin.String())
	w.acknowledgeLocally()
	w.writeFirstEpoch()

	w.direct("topology", "set", "--shards", "2")
	w.start(2)
	w.appendRows("second-epoch")
	w.append("purged", purgedPayload)
	w.settle()
	stopOnError(t, w.server.end(syscall.SIGTERM))

	w.useEmptyCatalog(t)
	w.direct("rebuild", "--yes", "--assume-stopped")
	w.writeLastEpoch()
	w.kill()
	w.save(archivePath(release, engine))
}

// acknowledgeLocally keeps rows on the writer's disk until a flush, which the default settings do not.
func (w *dataSetWriter) acknowledgeLocally() {
	w.flags = []string{"--ack", "local"}
	if w.engine == "postgres" {
		w.direct("min-ack", "local", "--yes")
		w.direct("mirror", "disable", "--yes")
	}
}

// kill also waits until the writer's leases have ended.
func (w *dataSetWriter) kill() {
	var killed *exec.ExitError
	if err := w.server.kill(); !errors.As(err, &killed) {
		w.t.Fatalf("killing the writer: %v", err)
	}
	time.Sleep(expiresWithin)
}

// expiresWithin is the longest lease or grace in a data set. They have all ended when it is saved,
// and rewrite deadlines are a century away. Only the daily sweep and checkpoint become due later,
// and no check may depend on whether they run.
const expiresWithin = 20 * time.Second

func (w *dataSetWriter) writeFirstEpoch() {
	w.start(1)
	w.appendRows("first-epoch")
	for _, stream := range []string{"trimmed", "deleted", "trimmed-last", expiringStream, exemptStream} {
		w.append(stream, "one\ntwo")
	}
	kept := w.append("trimmed", "kept")
	w.keptLast = w.append("trimmed-last", "kept")
	w.settle()
	w.served("trim", "trimmed", kept)
	w.served("rm", "deleted")
	w.served("retention", "set", "logs/audit/", "--age", "forever")
	stopOnError(w.t, w.server.end(syscall.SIGTERM))
}

func (w *dataSetWriter) writeLastEpoch() {
	w.start(2)
	w.retries = nil // idempotency keys of earlier epochs are not part of the data set
	w.appendRows("settled")
	cursor := w.addCursor()
	w.settle()

	// No auditor runs from here on, so these stay pending, and only the journal has them in the bucket.
	w.served("trim", "trimmed-last", w.keptLast)
	w.served("rm", "purged", "--purge")
	w.served("retention", "set", "logs/", "--age", "1s")
	w.Features.Settings = []recordedCall{cursor, w.ok(recordedCall{Method: "GET", Path: "/v1/retention"})}

	w.addConsumers()
	w.appendRows("published")
	w.ok(recordedCall{Method: "POST", Path: "/v1/flush"})
	w.Published = w.state()
	w.appendRows("unpublished")
	w.Local = w.state()
	stopOnError(w.t, json.Unmarshal(w.direct("status", "--json"), &w.Features.Status))
}

func (w *dataSetWriter) start(shards int, flags ...string) {
	args := with(w.writerArgs(filepath.Join(w.dir, "writer")),
		"--http", "127.0.0.1:0", "--shards", "auto", "--segment-age", "1h", "--lease-time", expiresWithin.String())
	w.server = startProcess(w.t, *releasedBinary, slices.Concat(args, w.flags, flags)...)
	waitForShards(w.t, w.server.url, shards)
}

// direct runs a released command on the catalog and bucket.
func (w *dataSetWriter) direct(args ...string) []byte {
	w.t.Helper()
	return runProgram(w.t, *releasedBinary, w.args(args...)...)
}

// served runs a released command through the writer.
func (w *dataSetWriter) served(args ...string) {
	w.t.Helper()
	runProgram(w.t, *releasedBinary, with(args, "--server", w.server.url)...)
}

// append returns the position of the last row.
func (w *dataSetWriter) append(stream, rows string) string {
	var got struct{ Epoch, Last uint64 }
	response := w.ok(recordedCall{Method: "POST", Path: "/v1/streams/" + url.PathEscape(stream) + "/rows", Body: rows}).Response
	stopOnError(w.t, json.Unmarshal([]byte(response), &got))
	return fmt.Sprint(got.Epoch, ".", got.Last)
}

func runProgram(t *testing.T, program string, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	stopOnError(t, err)
	return out
}

func (w *dataSetWriter) ok(c recordedCall) recordedCall {
	w.t.Helper()
	if c = c.send(w.t, w.server.url); c.Status >= http.StatusMultipleChoices {
		w.t.Fatalf("%s %s: status %d: %s", c.Method, c.Path, c.Status, c.Response)
	}
	return c
}

func (w *dataSetWriter) settle(flags ...string) {
	w.ok(recordedCall{Method: "POST", Path: "/v1/flush"})
	runProgram(w.t, *releasedBinary, slices.Concat(w.settleArgs(), keepDeletedRows, flags)...)
}

func (w *dataSetWriter) appendRows(stage string) {
	var large strings.Builder
	for i := range 80 {
		fmt.Fprintf(&large, "%s %x\n", stage, sha256.Sum256([]byte{byte(i)}))
	}
	typed := `{"payload":"größe ✓","ts":"2026-01-02T03:04:05.000000006Z","txn":"` + stage + `"}` + "\n" + `{"payload_base64":"AP8KgA=="}` + "\n"
	w.retries = append(w.retries,
		w.ok(recordedCall{Method: "POST", Path: "/v1/streams/large/rows?sequence=1&producer=" + stage, Body: large.String()}),
		w.ok(recordedCall{
			Method: "POST", Path: "/v1/streams/typed/rows", Body: typed,
			Header: http.Header{"Content-Type": {"application/x-ndjson"}, "Idempotency-Key": {stage}},
		}))
	for _, stream := range []string{streamOf(2, 0), streamOf(2, 1)} {
		w.ok(recordedCall{Method: "POST", Path: "/v1/streams/" + stream + "/rows", Body: stage + " 1\n" + stage + " 2\n" + stage + " 3\n"})
	}
}

// addCursor acknowledges a stream's first two rows and returns the next pull.
func (w *dataSetWriter) addCursor() recordedCall {
	w.served("consume", "large", "--name", "mailer", "--limit", "2")
	return w.ok(recordedCall{Method: "POST", Path: "/v1/streams/large/cursors/mailer/pull?limit=2"})
}

// Shards and consumers are addressed with their epoch, so that the calls also work after another rebuild.
func (w *dataSetWriter) addConsumers() {
	for shard := range 2 {
		path := fmt.Sprintf("/v1/shards/%d/consumers/billing", shard)
		w.ok(recordedCall{Method: "PUT", Path: path + "?epoch=3&after=0"})
		w.ok(recordedCall{Method: "POST", Path: path + "/ack?epoch=3", Body: `{"seq":1}`, Header: http.Header{"Content-Type": {"application/json"}}})
		w.Consumers = append(w.Consumers, w.ok(recordedCall{Method: "POST", Path: path + "/pull?epoch=3&limit=2"}))
	}
}

func (w *dataSetWriter) state() recordedState {
	s := recordedState{Retries: slices.Clone(w.retries)}
	for _, stream := range []string{"large", "typed", "trimmed", "trimmed-last", exemptStream, streamOf(2, 0), streamOf(2, 1)} {
		s.Reads = append(s.Reads, w.ok(recordedCall{Method: "GET", Path: "/v1/streams/" + url.PathEscape(stream) + "/rows"}))
	}
	for shard := range 2 {
		s.Reads = append(s.Reads, w.ok(recordedCall{Method: "GET", Path: fmt.Sprintf("/v1/shards/%d/rows?epoch=3", shard)}))
	}
	for _, stream := range []string{"trimmed", "trimmed-last", "deleted", "purged"} {
		gone := recordedCall{Method: "GET", Path: "/v1/streams/" + stream + "/rows?from=1.1"}.send(w.t, w.server.url)
		if gone.Status != http.StatusGone {
			w.t.Fatalf("%s: status %d: %s", gone.Path, gone.Status, gone.Response)
		}
		s.Reads = append(s.Reads, gone)
	}
	return s
}

func (w *dataSetWriter) save(path string) {
	snapshot := w.t.TempDir()
	stopOnError(w.t, os.CopyFS(snapshot, os.DirFS(w.dir)))
	stopOnError(w.t, os.RemoveAll(filepath.Join(snapshot, "catalog.db-reserve"))) // 16 MiB of spare disk space
	if w.engine == "postgres" {
		dump := runProgram(w.t, "pg_dump", "--inserts", "--no-owner", w.catalog)
		dump = regexp.MustCompile(`(?m)^\\.*\n`).ReplaceAll(dump, nil) // psql commands are not SQL
		stopOnError(w.t, os.WriteFile(filepath.Join(snapshot, dumpFile), dump, 0o644))
	}

	if w.Features != nil {
		var err error
		w.direct("retention", "set", "later/", "--age", "forever")
		w.Features.LaterWitness, err = os.ReadFile(w.bucketFile(segment.WitnessKey()))
		stopOnError(w.t, err)
	}

	responses, err := json.MarshalIndent(w.dataSet, "", "\t")
	stopOnError(w.t, err)
	stopOnError(w.t, os.WriteFile(filepath.Join(snapshot, responsesFile), responses, 0o644))
	var buf bytes.Buffer
	archive := zip.NewWriter(&buf)
	stopOnError(w.t, errors.Join(archive.AddFS(os.DirFS(snapshot)), archive.Close()))
	stopOnError(w.t, os.WriteFile(path, buf.Bytes(), 0o644))
}

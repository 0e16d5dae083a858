//go:build unix

package main

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

var releasedBinary = flag.String("released-binary", "", "rewrite the data sets in testdata/released with this binary (make released-data)")

// dataSetWriter drives the released binary.
type dataSetWriter struct {
	*dataSet
	t       *testing.T
	server  *child
	retries []recordedCall
}

// writeDataSet creates a deployment with two epochs, stream objects, packs, unsettled slots,
// unpublished rows, a trimmed and a deleted stream, and a consumer on each shard. Each storage
// stage holds an append by a named producer and one with an idempotency key.
func writeDataSet(t *testing.T, engine string) {
	w := &dataSetWriter{dataSet: newDataSet(t, engine), t: t}
	w.start()
	w.appendRows("first-epoch")
	w.ok(recordedCall{Method: "POST", Path: "/v1/streams/trimmed/rows", Body: "one\ntwo\n"})
	var kept struct{ First uint64 }
	stopOnError(t, json.Unmarshal([]byte(w.ok(recordedCall{Method: "POST", Path: "/v1/streams/trimmed/rows", Body: "kept\n"}).Response), &kept))
	w.ok(recordedCall{Method: "POST", Path: "/v1/streams/deleted/rows", Body: "one\ntwo\n"})
	w.settle()
	w.run(*releasedBinary, "trim", "trimmed", fmt.Sprint(kept.First), "--server", w.server.url)
	w.run(*releasedBinary, "rm", "deleted", "--server", w.server.url)
	stopOnError(t, w.server.end(syscall.SIGTERM))

	w.run(*releasedBinary, w.args("topology", "set", "--shards", "2")...)
	w.start()
	w.retries = nil // producers do not carry over to a new epoch
	w.appendRows("settled")
	w.settle()
	w.addConsumers()
	w.appendRows("published")
	w.ok(recordedCall{Method: "POST", Path: "/v1/flush"})
	w.Published = w.state()
	w.appendRows("unpublished")
	w.Local = w.state()
	var killed *exec.ExitError
	if err := w.server.kill(); !errors.As(err, &killed) {
		t.Fatalf("killing the writer: %v", err)
	}

	if engine == "postgres" {
		dump := w.run("pg_dump", "--inserts", "--no-owner", w.catalog)
		dump = regexp.MustCompile(`(?m)^\\.*\n`).ReplaceAll(dump, nil) // psql commands are not SQL
		stopOnError(t, os.WriteFile(filepath.Join(w.dir, dumpFile), dump, 0o644))
	}
	w.save()
}

func (w *dataSetWriter) start() {
	args := with(w.writerArgs(filepath.Join(w.dir, "writer")), "--http", "127.0.0.1:0", "--segment-age", "1h")
	w.server = startProcess(w.t, *releasedBinary, args...)
}

func (w *dataSetWriter) run(program string, args ...string) []byte {
	w.t.Helper()
	cmd := exec.CommandContext(w.t.Context(), program, args...)
	cmd.Stderr = w.t.Output()
	out, err := cmd.Output()
	stopOnError(w.t, err)
	return out
}

func (w *dataSetWriter) ok(c recordedCall) recordedCall {
	w.t.Helper()
	if c = c.send(w.t, w.server.url); c.Status >= http.StatusMultipleChoices {
		w.t.Fatalf("%s %s: status %d: %s", c.Method, c.Path, c.Status, c.Response)
	}
	return c
}

func (w *dataSetWriter) settle() {
	w.ok(recordedCall{Method: "POST", Path: "/v1/flush"})
	w.run(*releasedBinary, w.settleArgs()...)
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

func (w *dataSetWriter) addConsumers() {
	for shard := range 2 {
		path := fmt.Sprintf("/v1/shards/%d/consumers/billing", shard)
		w.ok(recordedCall{Method: "PUT", Path: path + "?after=0"})
		w.ok(recordedCall{Method: "POST", Path: path + "/ack", Body: `{"seq":1}`, Header: http.Header{"Content-Type": {"application/json"}}})
		w.Consumers = append(w.Consumers, w.ok(recordedCall{Method: "POST", Path: path + "/pull?limit=2"}))
	}
}

func (w *dataSetWriter) state() recordedState {
	s := recordedState{Retries: slices.Clone(w.retries)}
	for _, path := range []string{
		"streams/large", "streams/typed", "streams/trimmed", "streams/" + streamOf(2, 0), "streams/" + streamOf(2, 1), "shards/0", "shards/1",
	} {
		s.Reads = append(s.Reads, w.ok(recordedCall{Method: "GET", Path: "/v1/" + path + "/rows"}))
	}
	for _, stream := range []string{"trimmed", "deleted"} {
		s.Reads = append(s.Reads, recordedCall{Method: "GET", Path: "/v1/streams/" + stream + "/rows?from=1.1"}.send(w.t, w.server.url))
	}
	return s
}

func (w *dataSetWriter) save() {
	responses, err := json.MarshalIndent(w.dataSet, "", "\t")
	stopOnError(w.t, err)
	stopOnError(w.t, os.WriteFile(filepath.Join(w.dir, responsesFile), responses, 0o644))
	var buf bytes.Buffer
	archive := zip.NewWriter(&buf)
	stopOnError(w.t, errors.Join(archive.AddFS(os.DirFS(w.dir)), archive.Close()))
	stopOnError(w.t, os.WriteFile(w.archive, buf.Bytes(), 0o644))
}

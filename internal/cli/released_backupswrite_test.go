//go:build unix

package cli

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/segment"
)

// writeBackups records the newest release. It has a backup with a full and an incremental snapshot, two
// unfinished exports, a protected prefix and topic, a kept slot after which others are deleted, events
// that only the journal has in the bucket, and a request to several streams with an idempotency key.
func writeBackups(t *testing.T, path, engine string) {
	d := newDataSet(t, engine)
	d.Backups = &recordedBackups{}
	w := startSingleShard(t, d).dataSetWriter
	w.served("retention", "protect", protectedPrefix)
	w.append(protectedStream, "one\ntwo")
	w.append(erasedStream, "gone")
	w.takeSnapshot()
	w.served("rm", erasedStream)
	w.append(protectedStream, "three")
	w.takeSnapshot()
	for _, format := range exportFormats {
		runProgram(t, *releasedBinary, d.exportArgs(format)...)
	}
	w.settle()
	w.keepDamagedSlot()

	// No auditor runs from here on, so no checkpoint of the journal has these changes.
	w.start(1, "--kafka", testport.Address(t))
	w.served("topics", "create", protectedTopic, "--partitions", "1", "--set", "deletion.protection=true")
	w.appendToSeveral()
	w.recordEvents("retention-rule", "delete", "topic-create")
	w.kill()
	w.save(path)
}

func (w *dataSetWriter) flush() { w.ok(recordedCall{Method: "POST", Path: "/v1/flush"}) }

func (w *dataSetWriter) takeSnapshot() {
	w.flush()
	w.Backups.Snapshots = append(w.Backups.Snapshots, snapshotID(w.t, runProgram(w.t, *releasedBinary, w.backupArgs()...)))
}

func (w *dataSetWriter) newestSlot() (key string) {
	files, err := filepath.Glob(w.bucketFile(segment.SegPrefix + "*"))
	stopOnError(w.t, err)
	return segment.SegPrefix + strings.TrimSuffix(filepath.Base(slices.Max(files)), "@")
}

// keepDamagedSlot stops the writer, so that it has no copy of the slot, and runs the auditor until the next slot is deleted.
func (w *dataSetWriter) keepDamagedSlot() {
	w.append(damagedStream, "kept")
	w.flush()
	kept := w.newestSlot()
	w.append(protectedStream, "four")
	w.flush()
	next := w.newestSlot()
	stopOnError(w.t, w.server.end(syscall.SIGTERM))
	stopOnError(w.t, os.RemoveAll(filepath.Join(w.dir, "writer")))

	intact, err := os.ReadFile(w.bucketFile(kept))
	stopOnError(w.t, err)
	w.Backups.KeptSlot, w.Backups.IntactSlot = kept, intact
	stopOnError(w.t, os.WriteFile(w.bucketFile(kept), bytes.Replace(intact, []byte("kept"), []byte("rot!"), 1), 0o600))
	eventually(w.t, "the slot after the damaged one is deleted", func() bool {
		for _, args := range [][]string{w.settleArgs(), w.args("auditor", "--once")} {
			// Only a retry keeps a slot, and a run before that is due makes it a first attempt again.
			time.Sleep(expiresWithin)
			out, err := exec.CommandContext(w.t.Context(), *releasedBinary, with(args, keepDeletedRows...)...).CombinedOutput()
			w.t.Logf("the auditor, which fails when it meets the damage: %v\n%s", err, out)
		}
		_, err := os.Stat(w.bucketFile(next))
		return errors.Is(err, os.ErrNotExist)
	})
}

func (w *dataSetWriter) appendToSeveral() {
	w.Published.Retries = []recordedCall{w.ok(recordedCall{
		Method: "POST", Path: "/v1/rows?key_field=app", Body: `[{"app":"web"},{"app":"db"},{"app":"web"}]`,
		Header: http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {"several"}},
	})}
	w.flush()
	for _, stream := range []string{"web", "db"} {
		w.Published.Reads = append(w.Published.Reads, w.ok(recordedCall{Method: "GET", Path: "/v1/streams/" + stream + "/rows"}))
	}
}

// recordEvents records the newest event of each kind.
func (w *dataSetWriter) recordEvents(kinds ...string) {
	events := eventsIn(w.t, w.direct("events", "--json"))
	for _, kind := range kinds {
		i := slices.IndexFunc(events, func(e recordedEvent) bool { return e.Kind == kind })
		if i < 0 {
			w.t.Fatalf("no event %q in %+v", kind, events)
		}
		w.Backups.Events = append(w.Backups.Events, events[i])
	}
}

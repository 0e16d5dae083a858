//go:build unix

package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// firstWithBackups also introduced exports, deletion protection, kept slots and journaled events.
// They have a fifth data set.
const firstWithBackups = "bb9627a6"

const (
	protectedPrefix = "vault/"
	protectedStream = protectedPrefix + "a"
	protectedTopic  = "guarded"
	erasedStream    = "erased"  // deleted between the two snapshots
	damagedStream   = "damaged" // its only row is in the kept slot
)

var exportFormats = []string{"ndjson", "parquet"}

// recordedBackups describes the data set of writeBackups.
type recordedBackups struct {
	Snapshots  []string // oldest first
	Events     []recordedEvent
	KeptSlot   string
	IntactSlot []byte // the file of KeptSlot before it was damaged
}

// recordedEvent lacks the ID, which a rebuild changes.
type recordedEvent struct{ Time, Kind, Subject, Detail string }

// TestReleasedBackups is TestReleasedData for the data set of writeBackups.
func TestReleasedBackups(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	all := releases(t)
	for _, release := range all[slices.Index(all, firstWithBackups):] {
		for _, engine := range []string{"sqlite", "postgres"} {
			t.Run(release+"/"+engine, func(t *testing.T) {
				t.Parallel()
				path := archivePath(release, engine+"-backups")
				if *releasedBinary != "" && release == all[len(all)-1] {
					writeBackups(t, path, engine)
				}
				for name, check := range map[string]func(*dataSet, *testing.T){
					"snapshots": (*dataSet).checkSnapshots, "exports": (*dataSet).checkExports, "kept slot": (*dataSet).checkKeptSlot,
					"restart": (*dataSet).restartBackups, "lost catalog": (*dataSet).recoverBackups,
				} {
					t.Run(name, func(t *testing.T) {
						t.Parallel()
						d := openArchive(t, path, engine)
						d.checkLevel(t, release)
						check(d, t)
						d.checkConsistent(t)
						if onlyReads := name == "snapshots" || name == "exports"; onlyReads {
							d.checkLevel(t, release)
						} else {
							d.checkLevel(t, firstWithErasures)
						}
					})
				}
			})
		}
	}
}

func (d *dataSet) backupURL() string { return "file://" + filepath.Join(d.dir, "backup") }

func (d *dataSet) backupArgs() []string {
	return []string{"backup", "run", "--store", "standard=file://" + filepath.Join(d.dir, "bucket"), "--to", d.backupURL(), "--json"}
}

func (d *dataSet) exportArgs(format string) []string {
	return d.args("export", "--prefix", protectedPrefix, "--format", format, "--to", filepath.Join(d.dir, format), "--json")
}

func (d *dataSet) repairKeptSlot(t *testing.T) {
	t.Helper()
	stopOnError(t, os.WriteFile(d.bucketFile(d.Backups.KeptSlot), d.Backups.IntactSlot, 0o600))
}

// checkSnapshots restores each of the release's snapshots, and one that this version adds to them.
func (d *dataSet) checkSnapshots(t *testing.T) {
	d.repairKeptSlot(t)
	added := cli(t, "", d.backupArgs()...)
	added.want(t, exitOK)
	snapshots := with(d.Backups.Snapshots, snapshotID(t, []byte(added.out)))
	for i, want := range []string{"one two", "one two three", "one two three four"} {
		cli(t, "", "backup", "verify", d.backupURL(), "--snapshot", snapshots[i], "--deep").want(t, exitOK)
		restored := newDataSet(t, d.engine)
		cli(t, "", restored.args("backup", "restore", d.backupURL(), "--snapshot", snapshots[i])...).want(t, exitOK)
		cli(t, "", restored.args("cat", protectedStream)...).wantOut(t, want)
		if erased := cli(t, "", restored.args("cat", erasedStream)...); i == 0 {
			erased.wantOut(t, "gone")
		} else {
			erased.want(t, exitFailed, "stream deleted")
		}
		cli(t, "", restored.args("retention", "protect")...).want(t, exitOK, protectedPrefix)
		restored.checkConsistent(t)
	}
}

func snapshotID(t *testing.T, report []byte) string {
	t.Helper()
	var snapshot struct{ ID string }
	stopOnError(t, json.Unmarshal(report, &snapshot))
	return snapshot.ID
}

// checkExports continues from the release's checkpoints, which cover three of the four rows.
func (d *dataSet) checkExports(t *testing.T) {
	d.repairKeptSlot(t)
	for _, format := range exportFormats {
		r := cli(t, "", with(d.exportArgs(format), "--published")...) // a killed writer may have left its mark of local rows
		r.want(t, exitOK)
		var report struct {
			Rows  int
			Total int `json:"total_rows"`
		}
		stopOnError(t, json.Unmarshal([]byte(r.out), &report))
		if report.Rows != 1 || report.Total != 4 {
			t.Errorf("the %s export added %d rows and has %d, want 1 and 4", format, report.Rows, report.Total)
		}
	}
	files, err := filepath.Glob(filepath.Join(d.dir, "ndjson", "*.ndjson"))
	stopOnError(t, err)
	var payloads []string
	for _, file := range files {
		lines, err := os.ReadFile(file)
		stopOnError(t, err)
		for line := range bytes.Lines(lines) {
			var row struct{ Payload string }
			stopOnError(t, json.Unmarshal(line, &row))
			payloads = append(payloads, row.Payload)
		}
	}
	if got := strings.Join(payloads, " "); got != "one two three four" {
		t.Errorf("exported %q", got)
	}
}

func (d *dataSet) keptSlots(t *testing.T) (keys []string) {
	t.Helper()
	d.withNode(t, func(n *node.Node) {
		kept, err := lostrows.ListKept(t.Context(), n.Catalog, segment.SegPrefix)
		stopOnError(t, err)
		for _, slot := range kept {
			keys = append(keys, slot.String())
		}
	})
	return keys
}

// checkKeptSlot requires the slot to stay while it is damaged, and to be deleted after its repair.
// It does not start the released writer, whose disk may have local rows.
func (d *dataSet) checkKeptSlot(t *testing.T) {
	cli(t, "", d.settleArgs()...).want(t, exitDamage)
	if kept := d.keptSlots(t); !slices.Equal(kept, []string{d.Backups.KeptSlot}) {
		t.Fatalf("kept slots %q, released %q", kept, d.Backups.KeptSlot)
	}
	cli(t, "", d.args("fsck")...).want(t, exitDamage, d.Backups.KeptSlot)
	cli(t, "", d.args("cat", protectedStream, "--published")...).wantOut(t, "one two three four")
	d.repairKeptSlot(t)
	cli(t, "", d.args("cat", damagedStream, "--published")...).wantOut(t, "kept")
	eventually(t, "the repaired slot is deleted", func() bool {
		cli(t, "", d.settleArgs()...).want(t, exitOK)
		return len(d.keptSlots(t)) == 0
	})
	cli(t, "", d.args("cat", damagedStream, "--published")...).wantOut(t, "kept")
}

func (d *dataSet) restartBackups(t *testing.T) {
	d.repairKeptSlot(t)
	d.finishBackups(t, filepath.Join(d.dir, "writer"))
}

// recoverBackups has only the bucket, so the protection, the events and the kept slot come from the release's journal.
func (d *dataSet) recoverBackups(t *testing.T) {
	d.repairKeptSlot(t)
	d.useEmptyCatalog(t)
	d.rebuild(t)
	d.finishBackups(t, t.TempDir())
}

func (d *dataSet) finishBackups(t *testing.T, disk string) {
	w := start(t, with(d.writerArgs(disk), "--shards", "auto")...)
	waitForShards(t, w.url, 1)
	replayCalls(t, w.url, d.Published.Retries, d.Published.Reads)
	cli(t, "", "cat", damagedStream, "--server", w.url).wantOut(t, "kept")
	cli(t, "", "rm", protectedStream, "--server", w.url).want(t, exitFailed, "deletion-protected")
	cli(t, "", "topics", "delete", protectedTopic, "--yes", "--server", w.url).want(t, exitFailed, "deletion-protected")
	events := eventsIn(t, []byte(cli(t, "", "events", "--json", "--server", w.url).out))
	for _, released := range d.Backups.Events {
		if !slices.Contains(events, released) {
			t.Errorf("event %+v is missing from %+v", released, events)
		}
	}
	w.end(t)
}

func eventsIn(t *testing.T, report []byte) []recordedEvent {
	t.Helper()
	var listed struct{ Events []recordedEvent }
	stopOnError(t, json.Unmarshal(report, &listed))
	return listed.Events
}

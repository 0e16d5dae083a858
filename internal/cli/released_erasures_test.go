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

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/effort"
)

// firstWithErasures also introduced receipts, prefix cursors, idle rules and typed exports. They have a sixth data set.
const firstWithErasures = "657e8124"

const (
	ordersStream   = "events/orders"
	mixedStream    = "events/mixed"
	customersTopic = "customers"
	salesPrefix    = "sales/"
	salesStream    = salesPrefix + "web"
	idleStream     = "jobs/done"     // older than its idle rule
	activeStream   = "jobs/active/a" // kept by a rule with a longer prefix

	erasedItem   = "Zq7-erased-Xw9"  // has left the bucket
	pendingItem  = "Zq7-pending-Xw9" // is hidden, but still stored
	uncheckedRow = `{"customer":{"id":9`

	completeReference  = "T-complete"
	keyReference       = "T-key"
	purgeReference     = "T-purge"
	uncheckedReference = "T-unchecked"
	pendingReference   = "T-pending"
)

// recordedErasures describes the data set of writeErasures.
type recordedErasures struct {
	Receipts map[string]recordedReceipt // by reference
	// SnapshotBefore and SnapshotAfter were taken before and after the pending erasure.
	SnapshotBefore, SnapshotAfter string
}

type recordedReceipt struct {
	ID, Reference, Kind, State string
	Rows, Unchecked, Streams   int
	RequestedBy                string `json:"requested_by"`
	RequestedAt                string `json:"requested_at"`
}

// TestReleasedErasures is TestReleasedData for the data set of writeErasures.
func TestReleasedErasures(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	all := releases(t)
	for _, release := range all[slices.Index(all, firstWithErasures):] {
		for _, engine := range []string{"sqlite", "postgres"} {
			t.Run(release+"/"+engine, func(t *testing.T) {
				t.Parallel()
				path := archivePath(release, engine+"-erasures")
				if *releasedBinary != "" && release == all[len(all)-1] {
					writeErasures(t, path, engine)
				}
				for name, check := range map[string]func(*dataSet, *testing.T){
					"restart": (*dataSet).restartErasures, "lost catalog": (*dataSet).recoverErasures,
					"pending receipt": (*dataSet).completeErasure, "idle rules": (*dataSet).checkIdleRules,
					"erased rows in an export": (*dataSet).cleanExport,
					"typed exports":            (*dataSet).checkTypedExports, "snapshot": (*dataSet).restoreErasures,
				} {
					t.Run(name, func(t *testing.T) {
						t.Parallel()
						d := openArchive(t, path, engine)
						check(d, t)
						d.checkConsistent(t)
						d.checkLevel(t, release)
					})
				}
			})
		}
	}
}

func receiptsIn(t *testing.T, lines []byte) map[string]recordedReceipt {
	t.Helper()
	receipts := map[string]recordedReceipt{}
	for line := range bytes.Lines(lines) {
		var r recordedReceipt
		stopOnError(t, json.Unmarshal(line, &r))
		receipts[r.Reference] = r
	}
	return receipts
}

func (d *dataSet) receipts(t *testing.T) map[string]recordedReceipt {
	t.Helper()
	return receiptsIn(t, []byte(cli(t, "", d.args("receipts", "ls", "--json")...).out))
}

// checkReceipts also fails if the data set lacks a kind of receipt.
func (d *dataSet) checkReceipts(t *testing.T) {
	t.Helper()
	got := d.receipts(t)
	for reference, want := range map[string]recordedReceipt{
		completeReference: {State: "complete"}, keyReference: {State: "complete"}, purgeReference: {State: "complete"},
		uncheckedReference: {State: "complete", Unchecked: 1}, pendingReference: {State: "pending"},
	} {
		released := d.Erasures.Receipts[reference]
		if released.State != want.State || released.Unchecked != want.Unchecked {
			t.Errorf("the data set's receipt %s is %+v", reference, released)
		}
		if released.Unchecked > 0 {
			released.State = "partial" // 0.7.0 called it complete
		}
		if got[reference] != released {
			t.Errorf("receipt %+v, released %+v", got[reference], released)
		}
	}
}

func (d *dataSet) restartErasures(t *testing.T) {
	d.finishErasures(t, filepath.Join(d.dir, "writer"))
}

// recoverErasures has only the bucket, so the erasures, receipts, rules and cursor come from the release's journal.
func (d *dataSet) recoverErasures(t *testing.T) {
	d.useEmptyCatalog(t)
	d.rebuild(t)
	d.finishErasures(t, t.TempDir())
}

func (d *dataSet) finishErasures(t *testing.T, disk string) {
	d.checkReceipts(t)
	w := d.startLedgerServer(t, disk, "--shards", "auto")
	waitForShards(t, w.url, 1)
	replayCalls(t, w.url, d.Published.Reads)
	cli(t, "", "cat", ordersStream, "--server", w.url).wantOut(t, remainingOrders)
	w.wantFetched(customersTopic, kgo.ReadUncommitted(), fateLive)
	cli(t, "", "consume", "--prefix", salesPrefix, "--name", "indexer", "--server", w.url).wantOut(t, salesStream+` {"total":3}`)
	w.end(t)
}

const remainingOrders = `{"customer":{"id":7},"item":"desk"} {"customer":{"id":7},"item":"chair"}`

// completeErasure requires this version to remove the bytes that the release has only hidden.
func (d *dataSet) completeErasure(t *testing.T) {
	if findPayload(d.dir, erasedItem) != nil || findPayload(d.dir, pendingItem) == nil {
		t.Fatal("the data set must have the row of the pending erasure, and no other erased row")
	}
	w := start(t, with(d.writerArgs(filepath.Join(d.dir, "writer")), "--shards", "auto")...)
	waitForShards(t, w.url, 1)
	eventually(t, "the receipt is complete", func() bool {
		cli(t, "", with(d.settleArgs(), keepDeletedRows...)...).want(t, exitOK)
		return d.receipts(t)[pendingReference].State == "complete"
	})
	w.end(t)
	if findPayload(d.dir, pendingItem) != nil {
		t.Error("the receipt is complete, but the row is still stored")
	}
	cli(t, "", d.args("cat", ordersStream)...).wantOut(t, remainingOrders)
}

func (d *dataSet) checkIdleRules(t *testing.T) {
	w := start(t, with(d.writerArgs(filepath.Join(d.dir, "writer")), "--shards", "auto")...)
	waitForShards(t, w.url, 1)
	eventually(t, "the idle stream is deleted", func() bool {
		cli(t, "", with(d.settleArgs(), keepDeletedRows...)...).want(t, exitOK)
		return cli(t, "", "cat", idleStream, "--server", w.url).out == ""
	})
	cli(t, "", "cat", idleStream, "--server", w.url).want(t, exitFailed, "deleted")
	cli(t, "", "cat", activeStream, "--server", w.url).wantOut(t, "one two")
	w.end(t)
}

func (d *dataSet) typedExportArgs(format string) []string {
	return d.args("export", "--prefix", salesPrefix, "--format", format, "--column", "total:int64", "--partition-by", "day",
		"--to", filepath.Join(d.dir, format), "--json")
}

// ordersExportArgs names an export that has the row of the pending erasure.
func (d *dataSet) ordersExportArgs() []string {
	return d.args("export", "--prefix", ordersStream, "--format", "ndjson", "--to", filepath.Join(d.dir, "orders-export"), "--json")
}

// cleanExport removes a row that the release has left in a file.
func (d *dataSet) cleanExport(t *testing.T) {
	const file = "part-0001-of-0001-00000001.ndjson"
	cli(t, "", d.ordersExportArgs()...).want(t, exitDamage, `"erased"`, file)
	cli(t, "", with(d.ordersExportArgs(), "--remove-erased")...).want(t, exitOK, `"removed_rows": 1,`, file)
	cli(t, "", d.ordersExportArgs()...).want(t, exitOK)
	lines, err := os.ReadFile(filepath.Join(d.dir, "orders-export", file))
	stopOnError(t, err)
	var payloads []string
	for line := range bytes.Lines(lines) {
		var row struct{ Payload string }
		stopOnError(t, json.Unmarshal(line, &row))
		payloads = append(payloads, row.Payload)
	}
	if !slices.Equal(payloads, strings.Fields(remainingOrders)) {
		t.Errorf("the file has %q, want %q", payloads, remainingOrders)
	}
}

// checkTypedExports continues from the release's checkpoints, which cover two of the three rows.
func (d *dataSet) checkTypedExports(t *testing.T) {
	for _, format := range exportFormats {
		cli(t, "", d.typedExportArgs(format)...).want(t, exitOK, `"rows": 1,`, `"total_rows": 3,`, `"total_files": 2,`)
	}
	files, err := filepath.Glob(filepath.Join(d.dir, "ndjson", "day=*", "*.ndjson"))
	stopOnError(t, err)
	var totals []int
	for _, file := range files {
		lines, err := os.ReadFile(file)
		stopOnError(t, err)
		for line := range bytes.Lines(lines) {
			var row struct{ Total int }
			stopOnError(t, json.Unmarshal(line, &row))
			totals = append(totals, row.Total)
		}
	}
	if slices.Sort(totals); !slices.Equal(totals, []int{1, 2, 3}) {
		t.Errorf("exported the totals %v", totals)
	}
}

// restoreErasures restores the snapshot whose slot still has the row of the pending erasure.
func (d *dataSet) restoreErasures(t *testing.T) {
	restored := newDataSet(t, d.engine)
	cli(t, "", restored.args("backup", "restore", d.backupURL(), "--snapshot", d.Erasures.SnapshotAfter)...).want(t, exitOK)
	cli(t, "", restored.args("cat", ordersStream)...).wantOut(t, remainingOrders)
	got := restored.receipts(t)
	for reference, released := range d.Erasures.Receipts {
		released.State = got[reference].State // one that was completed just before the snapshot is pending again
		if got[reference] != released {
			t.Errorf("restored the receipt %+v, released %+v", got[reference], released)
		}
	}
	restored.checkConsistent(t)
}

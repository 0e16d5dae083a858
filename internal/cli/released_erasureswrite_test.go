//go:build unix

package cli

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// writeErasures records the newest release. It has complete receipts of an erasure, of one with an
// unchecked row, of one by Kafka key and of a purge, and a pending erasure whose row is still in a slot,
// an export and a snapshot. It also has an advanced prefix cursor, idle rules and two typed exports.
func writeErasures(t *testing.T, path, engine string) {
	d := newDataSet(t, engine)
	d.Ledger, d.Erasures = &recordedLedger{}, &recordedErasures{}
	w := startSingleShard(t, d)
	w.append(ordersStream, customerRows(42, erasedItem, 7, "desk"))
	w.append(mixedStream, customerRows(9, erasedItem)+uncheckedRow)
	w.append("purged", erasedItem)
	w.produceCustomers()
	w.served("erase", "--stream", ordersStream, "--where", "customer.id=42", "--reference", completeReference, "--yes")
	w.served("erase", "--topic", customersTopic, "--key", "42", "--reference", keyReference, "--yes")
	w.served("rm", "purged", "--purge", "--reference", purgeReference)
	w.eraseWithUncheckedRow()
	w.append(salesStream, sale(1)+sale(2))
	w.served("consume", "--prefix", salesPrefix, "--name", "indexer")
	eventually(t, "the receipts are complete", func() bool {
		w.settle()
		time.Sleep(time.Second)
		return !bytes.Contains(w.direct("receipts", "ls", "--json"), []byte(`"state":"pending"`))
	})

	// No auditor runs from here on, so the erasure stays pending, and only the journal has it and the rules in the bucket.
	w.append(ordersStream, customerRows(8, pendingItem, 7, "chair"))
	w.append(idleStream, "one\ntwo")
	w.append(activeStream, "one\ntwo")
	w.flush()
	for _, format := range exportFormats {
		runProgram(t, *releasedBinary, d.typedExportArgs(format)...)
	}
	runProgram(t, *releasedBinary, d.ordersExportArgs()...)
	d.Erasures.SnapshotBefore = snapshotID(t, runProgram(t, *releasedBinary, d.backupArgs()...))
	w.served("erase", "--stream", ordersStream, "--where", "customer.id=8", "--reference", pendingReference, "--yes")
	w.served("retention", "set", "jobs/active/", "--idle", "876000h")
	w.served("retention", "set", "jobs/", "--idle", "1s", "--yes")
	w.append(salesStream, sale(3))
	w.flush()
	d.Erasures.SnapshotAfter = snapshotID(t, runProgram(t, *releasedBinary, d.backupArgs()...))

	d.Erasures.Receipts = receiptsIn(t, w.direct("receipts", "ls", "--json"))
	for _, path := range []string{"/v1/streams/events%2Forders/rows", "/v1/streams/events%2Fmixed/rows", "/v1/retention"} {
		w.Published.Reads = append(w.Published.Reads, w.ok(recordedCall{Method: "GET", Path: path}))
	}
	w.kill()
	w.save(path)
}

// customerRows takes pairs of a customer's ID and an item.
func customerRows(pairs ...any) string {
	return fmt.Sprintf(strings.Repeat(`{"customer":{"id":%d},"item":%q}`+"\n", len(pairs)/2), pairs...)
}

func sale(total int) string { return fmt.Sprintf(`{"total":%d}`+"\n", total) }

func (w ledgerWriter) produceCustomers() {
	w.served("topics", "create", customersTopic, "--partitions", "1", "--age", "876000h")
	c := newOrdersClient(w.t, w.seeds, kgo.ProducerBatchCompression(kgo.NoCompression()))
	record := func(key, value string) *kgo.Record {
		return &kgo.Record{Topic: customersTopic, Key: []byte(key), Value: []byte(value)}
	}
	w.produce(c, fateLive, record("7", "first"), record("42", erasedItem), record("7", "last"))
	w.Ledger.Records[1].Fate = fateCleaned
}

func (w *dataSetWriter) eraseWithUncheckedRow() {
	out, err := exec.CommandContext(w.t.Context(), *releasedBinary, "erase", "--stream", mixedStream, "--where", "customer.id=9",
		"--reference", uncheckedReference, "--yes", "--server", w.server.url).CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != exitDamage {
		w.t.Fatalf("an erasure with an unchecked row: %v\n%s", err, out)
	}
}

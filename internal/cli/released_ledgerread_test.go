//go:build unix

package cli

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/testport"
)

// ledgerServer is this version's writer on the data set of writeLedger or writeMigration.
type ledgerServer struct {
	*running
	t        *testing.T
	recorded *recordedLedger
	seeds    []string
}

func (d *dataSet) startLedgerServer(t *testing.T, disk string, flags ...string) ledgerServer {
	t.Helper()
	address := testport.Address(t)
	return ledgerServer{start(t, slices.Concat(d.writerArgs(disk), flags, []string{"--kafka", address})...), t, d.Ledger, []string{address}}
}

// serveLedger starts a writer, and checks everything that does not depend on the open transaction.
func (d *dataSet) serveLedger(t *testing.T, disk string, flags ...string) ledgerServer {
	t.Helper()
	w := d.startLedgerServer(t, disk, flags...)
	waitForShards(t, w.url, 2)
	for _, r := range w.wantFetched(packedTopic, kgo.ReadUncommitted(), fateLive) {
		if r.Attrs.CompressionType() == 0 {
			t.Fatalf("offset %d has lost its compression", r.Offset)
		}
	}
	w.wantRows(packedTopic, fateLive)
	w.wantFetched(cleanedTopic, kgo.ReadUncommitted(), fateLive)
	w.wantRows(cleanedTopic, fateLive)
	if got := newOrdersClient(t, w.seeds).committed(); !maps.Equal(got, pagedOffsets) {
		t.Errorf("committed offsets %v, want %v", got, pagedOffsets)
	}
	return w
}

func (w ledgerServer) expected(name string, fates []recordFate) []ledgerRecord {
	return slices.DeleteFunc(slices.Clone(w.recorded.Records), func(r ledgerRecord) bool {
		return r.Topic != name || !slices.Contains(fates, r.Fate)
	})
}

// wantFetched requires a Kafka consumer to get the records with these fates, and returns them.
func (w ledgerServer) wantFetched(name string, isolation kgo.IsolationLevel, fates ...recordFate) []*kgo.Record {
	w.t.Helper()
	c := newOrdersClient(w.t, w.seeds, kgo.ConsumeTopics(name), kgo.FetchIsolationLevel(isolation))
	defer c.Close()
	expected := w.expected(name, fates)
	fetched := c.poll(len(expected))
	for i, r := range expected {
		want := describeOrder(&kgo.Record{Offset: r.Offset, Timestamp: time.UnixMilli(r.Time), Key: r.Key, Value: r.Value})
		if got := describeOrder(fetched[i]); got != want {
			w.t.Fatalf("%s:\ngot  %s\nwant %s", name, got, want)
		}
	}
	if len(expected) == 0 || len(fetched) != len(expected) {
		w.t.Fatalf("%s: %d records, released %d", name, len(fetched), len(expected))
	}
	return fetched
}

// wantRows is wantFetched for a native reader, which also shows that no further record follows.
func (w ledgerServer) wantRows(name string, fates ...recordFate) {
	w.t.Helper()
	var words []string
	for _, r := range w.expected(name, fates) {
		words = append(words, strings.Fields(string(r.Value))...)
	}
	cli(w.t, "", "cat", firstPartition(name), "--server", w.url).wantOut(w.t, strings.Join(words, " "))
}

func (w ledgerServer) wantCommitted(fates ...recordFate) {
	w.t.Helper()
	w.wantFetched(ledgerTopic, kgo.ReadCommitted(), fates...)
	w.wantRows(ledgerTopic, fates...)
}

// wantOpenAborted requires that readers pass the open transaction, and that its producer cannot commit it.
func (w ledgerServer) wantOpenAborted() {
	w.t.Helper()
	w.wantCommitted(fateLive, fateBlocked)
	err := w.commitOpen()
	refusals := []error{kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping}
	if !slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) }) {
		w.t.Errorf("commit of the aborted transaction: %v", err)
	}
}

// commitOpen commits in place of the release's producer, as Flink does after a restart.
func (w ledgerServer) commitOpen() error {
	c := newOrdersClient(w.t, w.seeds)
	req := &kmsg.EndTxnRequest{TransactionalID: openTransaction, ProducerID: w.recorded.Producer, ProducerEpoch: w.recorded.Epoch, Commit: true}
	return c.retry(func() error {
		resp, err := req.RequestWith(w.t.Context(), c)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// poll returns at least n records.
func (c ordersClient) poll(n int) (records []*kgo.Record) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), kafkaPatience)
	defer cancel()
	for len(records) < n {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			c.t.Fatalf("consumed %d of %d records: %v", len(records), n, err)
		}
		records = append(records, fetches.Records()...)
	}
	return records
}

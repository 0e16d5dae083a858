//go:build unix

package cli

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// ledgerWriter drives the released binary over Kafka, and records what that acknowledges.
type ledgerWriter struct {
	*dataSetWriter
	seeds []string
}

// writeLedger records the newest release. A packed batch, an aborted transaction and a committed one
// are each stored three times: compacted, in a slot, and on PostgreSQL only in the mirror. An open
// transaction and a plain record follow. There is also a cleaned topic, and a group with paged offsets.
func writeLedger(t *testing.T, path, engine string) {
	w := ledgerWriter{&dataSetWriter{dataSet: newDataSet(t, engine), t: t}, []string{testport.Address(t)}}
	w.Ledger = &recordedLedger{}
	w.direct("topology", "set", "--shards", "2")
	w.direct("grace", "--read-grace", "1s", "--orphan-grace", expiresWithin.String())
	if w.mirrors() {
		w.direct("mirror", "enable", "--yes")
	}
	w.start(2, "--kafka", w.seeds[0])
	for name, partitions := range map[string]int{packedTopic: 1, ledgerTopic: 1, wideTopic: widePartitions} {
		w.served("topics", "create", name, "--partitions", fmt.Sprint(partitions), "--age", "876000h")
	}
	w.cleanPrices()
	w.writeStage("compacted", kgo.ZstdCompression())
	w.settle("--duty", "settle") // cleaning would remove the aborted rows

	// No auditor runs from here on, so the aborted rows stay.
	w.commitPages()
	w.writeStage("published", kgo.GzipCompression())
	w.ok(recordedCall{Method: "POST", Path: "/v1/flush"})
	time.Sleep(expiresWithin) // a mirroring writer journals the outcomes of transactions every 10 s
	w.Ledger.Published = len(w.Ledger.Records)

	w.writeStage("last", kgo.Lz4Compression())
	var err error
	w.Ledger.Producer, w.Ledger.Epoch, err = w.begin(openTransaction, fateOpen).ProducerID(t.Context())
	stopOnError(t, err)
	w.produce(newOrdersClient(t, w.seeds), fateBlocked, &kgo.Record{Topic: ledgerTopic, Value: []byte("after the open transaction")})
	w.Ledger.Killed = time.Now()
	w.kill()
	w.save(path)
}

func (w ledgerWriter) produce(c ordersClient, fate recordFate, batch ...*kgo.Record) {
	stopOnError(w.t, c.ProduceSync(w.t.Context(), batch...).FirstErr())
	for _, r := range batch {
		w.Ledger.add(r, fate)
	}
}

func (w ledgerWriter) writeStage(stage string, codec kgo.CompressionCodec) {
	// Only a batch of over 1 KiB that compresses well is packed.
	var batch []*kgo.Record
	for i := range 40 {
		value := bytes.Repeat(fmt.Appendf(nil, "%x", sha256.Sum256([]byte{byte(i)})), 2)
		batch = append(batch, &kgo.Record{Topic: packedTopic, Key: fmt.Append(nil, stage, i), Value: value})
	}
	w.produce(newOrdersClient(w.t, w.seeds, kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(time.Second)), fateLive, batch...)
	stopOnError(w.t, w.begin("aborted-"+stage, fateAborted).EndTransaction(w.t.Context(), kgo.TryAbort))
	stopOnError(w.t, w.begin("committed-"+stage, fateLive).EndTransaction(w.t.Context(), kgo.TryCommit))
}

// begin starts a transaction with two records.
func (w ledgerWriter) begin(id string, fate recordFate) ordersClient {
	c := newOrdersClient(w.t, w.seeds, kgo.TransactionalID(id), kgo.TransactionTimeout(txn.MaxTimeout))
	stopOnError(w.t, c.BeginTransaction())
	w.produce(c, fate, &kgo.Record{Topic: ledgerTopic, Value: []byte(id + " debit")}, &kgo.Record{Topic: ledgerTopic, Value: []byte(id + " credit")})
	return c
}

// cleanPrices leaves gaps at the start and in the middle of a partition, and a tombstone that is kept for a century.
func (w ledgerWriter) cleanPrices() {
	w.served("topics", "create", cleanedTopic, "--partitions", "1", "--set", "cleanup.policy=compact", "--set", "delete.retention.ms=3153600000000")
	c := newOrdersClient(w.t, w.seeds)
	keys := []string{"replaced", "kept", "deleted", "replaced", "deleted", "replaced"}
	for i, key := range keys {
		fate, value := fateLive, fmt.Append(nil, "price ", i)
		if slices.Contains(keys[i+1:], key) {
			fate = fateCleaned
		} else if key == "deleted" {
			value = nil
		}
		w.produce(c, fate, &kgo.Record{Topic: cleanedTopic, Key: []byte(key), Value: value})
	}
	eventually(w.t, "the topic is cleaned", func() bool {
		w.settle()
		return !bytes.Contains(w.direct("cat", firstPartition(cleanedTopic)), []byte("price 3"))
	})
}

// commitPages leaves its member in the group, because an empty group would expire a week later.
func (w ledgerWriter) commitPages() {
	c := newOrdersClient(w.t, w.seeds, kgo.ConsumeTopics(wideTopic), kgo.ConsumerGroup(billingGroup), kgo.DisableAutoCommit(), kgo.SessionTimeout(30*time.Minute))
	var batch []*kgo.Record
	for partition, offset := range pagedOffsets {
		for range offset {
			batch = append(batch, &kgo.Record{Topic: wideTopic, Partition: partition})
		}
	}
	stopOnError(w.t, c.ProduceSync(w.t.Context(), batch...).FirstErr())
	stopOnError(w.t, c.CommitRecords(w.t.Context(), c.poll(len(batch))...))
}

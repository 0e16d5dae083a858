package kafkaclients

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/effort"
)

// earliestLocal is the timestamp for which ListOffsets returns the first offset on the broker's disk.
const earliestLocal = -4

// startTieredApache starts a broker whose tiered reads time out until the file gate exists.
func startTieredApache(t *testing.T, gate string) endpoint {
	const client = "rlmm.config.remote.log.metadata.common.client."
	const topic = "rlmm.config.remote.log.metadata.topic."
	return endpoint{Password: "secret", Address: startApache(t, "secret", map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "MemoryTier", "rsm.config.gate": gate,
		"remote.log.metadata.manager.listener.name": "SASL_PLAINTEXT", "remote.log.reader.max.pending.tasks": "100000",
		client + "sasl.mechanism": "PLAIN", client + "sasl.jaas.config": plainLogin("secret") + ";",
		topic + "num.partitions": "1", topic + "replication.factor": "1", topic + "min.isr": "1",
		"remote.fetch.max.wait.ms": "200", "remote.log.manager.task.interval.ms": "300",
		"log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "300",
	})}
}

// fillEach writes records of 1 kB with distinct keys to every partition of a topic.
func (c migrationCluster) fillEach(topic string, n int) {
	var records []*kgo.Record
	for _, p := range c.partitions(topic) {
		for i := range n {
			records = append(records, &kgo.Record{Topic: topic, Partition: p.index, Key: fmt.Append(nil, i), Value: bytes.Repeat([]byte("v"), 1000)})
		}
	}
	producer := c.open(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(200))
	must(c.t, producer.ProduceSync(deadline(c.t), records...).FirstErr())
}

func (c migrationCluster) awaitTiered(p topicPartition) {
	c.await(fmt.Sprint(p, " is tiered"), func() error {
		resp, err := listOne(8, p.topic, p.index, earliestLocal).RequestWith(deadline(c.t), c.client)
		if err == nil && resp.Topics[0].Partitions[0].Offset <= 0 {
			err = errors.New("its first segment is still local")
		}
		return err
	})
}

// TestImportFromTieredStorage has tiered partitions use up the size limit of responses that then stay empty.
func TestImportFromTieredStorage(t *testing.T) {
	effort.KafkaEcosystem(t)
	t.Parallel()
	const keys = 3000
	gate := filepath.Join(t.TempDir(), "gate")
	kafka, ours := startTieredApache(t, gate), secured(t, "append,read,admin")
	m := &migration{t: t, source: newMigrationCluster(t, kafka), target: newMigrationCluster(t, ours.endpoint)}
	m.page = openMigrationPage(t, kafka, ours.endpoint)
	m.source.create("archive", 16, "remote.storage.enable=true", "local.retention.ms=100")
	m.source.create("profiles", 4, "cleanup.policy=compact")
	m.source.fillEach("archive", 5)
	m.source.fillEach("profiles", keys)
	for _, p := range m.source.partitions("archive") {
		m.source.awaitTiered(p)
	}

	m.page.startImporter("copy")
	m.page.awaitLog("copy.log", `archive: waiting for partition \d+`)
	for _, p := range m.source.partitions("profiles") {
		m.target.await(fmt.Sprint(p, " is copied during the outage"), func() error {
			if end := m.target.end(p); end != keys {
				return fmt.Errorf("it ends at offset %d", end)
			}
			return nil
		})
	}
	if strings.Contains(m.page.log("copy.log"), "Caught up") {
		t.Error("the importer caught up without the tiered records")
	}

	must(t, os.WriteFile(gate, nil, 0o600))
	m.page.awaitLog("copy.log", "Caught up")
	m.page.run(m.page.finishImport, 0, "earlier offsets and checked any holes there")
	m.page.run(m.page.follow+" --verify", 0, "no difference")
	m.requireSame("archive", "profiles")
}

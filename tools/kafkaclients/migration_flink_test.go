//go:build flink

package kafkaclients

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/apachekafka"
)

// flinkSum produces the input of drivers/FlinkSum.java, and computes its results.
type flinkSum struct {
	*cleaningServer
	flink    apachekafka.Java
	settings map[string]string
	sums     []string
}

// TestFlinkAcrossImport takes a savepoint on Kafka, and resumes it on Strandline.
func TestFlinkAcrossImport(t *testing.T) {
	flink, err := apachekafka.CompileWith([]byte(fileText(t, "testdata/flink.xml")), t.TempDir(), "drivers/FlinkSum.java")
	must(t, err)
	m := newMigration(t)
	f := &flinkSum{cleaningServer: &cleaningServer{t: t}, flink: flink, settings: map[string]string{
		"sink": "on-kafka", "restart-strategy.type": "none", "execution.checkpointing.interval": "1h", "execution.checkpointing.min-pause": "1h",
		"jobmanager.bind-host": "127.0.0.1", "taskmanager.bind-host": "127.0.0.1", "rest.bind-address": "127.0.0.1",
	}}
	m.source.create("numbers", 1)
	m.source.create("sums", 1)
	m.page.startImporter("importer")
	f.send(m.source)
	f.settings["execution.state-recovery.path"] = f.run(m.source)
	f.send(m.source)

	m.page.run(m.page.finishImport, 0)
	m.requireSame("numbers", "sums")
	f.send(m.target)
	// With its old ID, the sink would commit its last transaction again, which only Kafka knows.
	f.settings["sink"], f.settings["execution.state-recovery.ignore-unclaimed-state"] = "on-strandline", "true"
	f.run(m.target)
}

// send aborts some numbers, so that a copy with other offsets would give other sums.
func (f *flinkSum) send(c migrationCluster) {
	for _, end := range []ending{aborts, commits, aborts} {
		j := job{endpoint: c.endpoint, Topic: "numbers", TransactionalID: "numbers", Ending: end}
		for range 50 {
			n := len(f.sums) + 1
			j.Records = append(j.Records, record{Value: fmt.Append(nil, n)})
			if end == commits {
				f.sums = append(f.sums, fmt.Sprint(n*(n+1)/2))
			}
		}
		must(f.t, franz{}.produce(deadline(f.t), j))
	}
}

// run stops the job once it has written each sum exactly once, and returns its savepoint. No checkpoint
// precedes that, so the savepoint names a transaction, as that of a busy job does.
func (f *flinkSum) run(c migrationCluster) string {
	t, savepoints := f.t, filepath.Join(f.t.TempDir(), "savepoints")
	sums := topicPartition{"sums", 0}
	end, unwritten := c.end(sums), len(f.sums)-len(c.read(sums))
	client := job{endpoint: c.endpoint, ReadCommitted: true}.javaSettings()
	f.settings["savepoints"], client["transaction.timeout.ms"] = savepoints, "600000"
	f.startCommand("Flink", f.flink.Command(apachekafka.QuickStart(), "FlinkSum", writeProperties(t, f.settings), writeProperties(t, client)))
	f.await("Flink writes the sums", func() error { return wantCount(int(c.end(sums)-end), unwritten) })
	must(t, os.Mkdir(savepoints, 0o700))
	must(t, f.program.Wait(deadline(t)))
	if got := c.read(sums); !slices.EqualFunc(got, f.sums, func(r *kgo.Record, sum string) bool { return string(r.Value) == sum }) {
		t.Errorf("the %d records are not the %d sums", len(got), len(f.sums))
	}
	found, err := filepath.Glob(filepath.Join(savepoints, "*", "_metadata"))
	if must(t, err); len(found) != 1 || f.program.Code() != 0 {
		t.Fatalf("Flink exited with code %d and the savepoints %v", f.program.Code(), found)
	}
	return "file://" + found[0]
}

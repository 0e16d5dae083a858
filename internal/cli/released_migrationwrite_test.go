//go:build unix

package cli

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/segment"
)

// migrationWriter drives two deployments of the released binary. Both record into one ledger.
type migrationWriter struct {
	ledgerWriter
	from ledgerWriter
}

// writeMigration records the newest release. It has a finished import that is compacted, an unfinished
// one in slots, sparse batches, users with ACLs, cluster defaults, incremental cuts and a producer
// checkpoint. It does not mirror, because cuts are incremental only without mirroring.
func writeMigration(t *testing.T, path, engine string) {
	d := newDataSet(t, engine)
	d.Ledger = &recordedLedger{}
	stopOnError(t, os.Mkdir(d.source().dir, 0o755))
	w := migrationWriter{startSingleShard(t, d, (*dataSetWriter).acknowledgeLocally), startSingleShard(t, d.source())}
	w.importAndFinish()
	w.cleanCompressed()
	stopOnError(t, w.server.end(syscall.SIGTERM))

	// No auditor runs from here on, so only the journal has these changes in the bucket.
	w.addUsers()
	w.start(1, "--kafka", w.seeds[0])
	w.setDefaults()
	w.importPart()
	w.cutIncrementally()
	w.evictProducer()
	w.kill()
	w.save(path)
}

func startSingleShard(t *testing.T, d *dataSet, settings ...func(*dataSetWriter)) ledgerWriter {
	w := ledgerWriter{&dataSetWriter{dataSet: d, t: t}, []string{testport.Address(t)}}
	w.direct("topology", "set", "--shards", "1")
	w.direct("grace", "--read-grace", "1s", "--orphan-grace", expiresWithin.String())
	for _, set := range settings {
		set(w.dataSetWriter)
	}
	w.start(1, "--kafka", w.seeds[0])
	return w
}

// produceWithHoles puts an aborted record before each of two live ones. An import stores holes in their place.
func (w ledgerWriter) produceWithHoles(name string, fate recordFate) {
	c := newOrdersClient(w.t, w.seeds, kgo.TransactionalID(name), kgo.ProducerBatchCompression(kgo.NoCompression()))
	transact := func(fate recordFate, end kgo.TransactionEndTry) {
		stopOnError(w.t, c.BeginTransaction())
		value := bytes.Repeat(fmt.Append(nil, fate, len(w.Ledger.Records)), 100) // so that its chunk is compressed
		w.produce(c, fate, &kgo.Record{Topic: name, Value: value})
		stopOnError(w.t, c.EndTransaction(w.t.Context(), end))
	}
	for range 2 {
		transact(fateAborted, kgo.TryAbort)
		transact(fate, kgo.TryCommit)
	}
	transact(fateAborted, kgo.TryAbort) // no record shows where the partition ends
}

func (w ledgerWriter) properties() string {
	path := filepath.Join(w.t.TempDir(), "client.properties")
	stopOnError(w.t, os.WriteFile(path, []byte("bootstrap.servers="+w.seeds[0]), 0o600))
	return path
}

// prepareImport fills a new topic of the source, and returns the command that imports it.
func (w migrationWriter) prepareImport(name string) []string {
	w.from.served("topics", "create", name, "--partitions", "1", "--age", "876000h")
	w.from.produceWithHoles(name, fateLive)
	return []string{"topics", "import", "--from", w.from.properties(), "--to", w.properties(), name}
}

func (w migrationWriter) importAndFinish() {
	runProgram(w.t, *releasedBinary, with(w.prepareImport(importedTopic), "--finish")...)
}

// importPart stops an importer that has caught up, and then adds records to the source.
func (w migrationWriter) importPart() {
	var events lockedBuffer
	cmd := exec.CommandContext(w.t.Context(), *releasedBinary, with(w.prepareImport(importingTopic), "--json")...)
	cmd.Stdout, cmd.Stderr = &events, w.t.Output()
	stopOnError(w.t, cmd.Start())
	eventually(w.t, "the importer catches up", func() bool { return strings.Contains(events.String(), `"caught-up"`) })
	stopOnError(w.t, cmd.Process.Signal(syscall.SIGTERM))
	stopOnError(w.t, cmd.Wait())

	w.from.produceWithHoles(importingTopic, fateUncopied)
	stopOnError(w.t, w.from.server.end(syscall.SIGTERM))
	for _, unneeded := range []string{"writer", "catalog.db-reserve"} {
		stopOnError(w.t, os.RemoveAll(filepath.Join(w.from.dir, unneeded)))
	}
}

// cleanCompressed has the auditor remove records from a zstd batch, which makes it sparse. That also compacts all rows so far.
func (w migrationWriter) cleanCompressed() {
	w.served("topics", "create", cleanedTopic, "--partitions", "1", "--set", "cleanup.policy=compact")
	const records, replacedEvery = 60, 10
	var batch []*kgo.Record
	for i := range records {
		value := bytes.Repeat(fmt.Appendf(nil, "%x", sha256.Sum256([]byte{byte(i)})), 2)
		batch = append(batch, &kgo.Record{Topic: cleanedTopic, Key: fmt.Append(nil, i), Value: value})
	}
	c := newOrdersClient(w.t, w.seeds, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerLinger(time.Second))
	first := len(w.Ledger.Records)
	w.produce(c, fateLive, batch...)
	var replacements []*kgo.Record
	for i := 0; i < records; i += replacedEvery {
		w.Ledger.Records[first+i].Fate = fateCleaned
		replacements = append(replacements, &kgo.Record{Topic: cleanedTopic, Key: batch[i].Key, Value: []byte("replacement")})
	}
	w.produce(c, fateLive, replacements...)
	eventually(w.t, "the topic is cleaned", func() bool {
		w.settle()
		return bytes.Count(w.direct("cat", firstPartition(cleanedTopic)), []byte("\n")) == records
	})
}

// addUsers runs a writer of its own, because users need one with tokens.
func (w migrationWriter) addUsers() {
	keys := newKeyring(w.t, "root append,read,admin")
	args := with(w.writerArgs(filepath.Join(w.dir, "writer")), "--http", "127.0.0.1:0", "--shards", "auto", "--kafka", w.seeds[0], "--token-file", keys.file)
	server := startProcess(w.t, *releasedBinary, with(args, w.flags...)...)
	admin := kadm.NewClient(newOrdersClient(w.t, w.seeds, kgo.SASL(plainLogin("root", keys.tokens["root"]))).Client)
	users, err := admin.AlterUserSCRAMs(w.t.Context(), nil, []kadm.UpsertSCRAM{
		{User: allowedUser, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: userPassword},
		{User: userWithoutACLs, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: userPassword},
	})
	stopOnError(w.t, err)
	stopOnError(w.t, users.Error())
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:" + allowedUser).Topics("import").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed),
		kadm.NewACLs().Deny("User:" + allowedUser).Topics(importingTopic).Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral),
	} {
		created, err := admin.CreateACLs(w.t.Context(), acl)
		stopOnError(w.t, err)
		stopOnError(w.t, created[0].Err)
	}
	admin.Close()
	stopOnError(w.t, server.end(syscall.SIGTERM))
}

func (w migrationWriter) setDefaults() {
	altered, err := kadm.NewClient(newOrdersClient(w.t, w.seeds).Client).AlterBrokerConfigs(w.t.Context(), []kadm.AlterConfig{
		{Name: "message.max.bytes", Value: new(fmt.Sprint(clusterMessageBytes))},
		{Name: "log.retention.ms", Value: new(clusterRetentionMillis)},
	})
	stopOnError(w.t, err)
	stopOnError(w.t, altered[0].Err)
}

// cutIncrementally commits a group's offset in a transaction, and then ends others, whose cuts leave it out.
// The member stays in the group, because an empty group would expire a week later.
func (w migrationWriter) cutIncrementally() {
	w.served("topics", "create", ledgerTopic, "--partitions", "1")
	stopOnError(w.t, w.begin("input", fateLive).EndTransaction(w.t.Context(), kgo.TryCommit))
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(w.seeds...), kgo.WithContext(w.t.Context()), kgo.TransactionalID("consumes"),
		kgo.ConsumeTopics(ledgerTopic), kgo.ConsumerGroup(billingGroup), kgo.SessionTimeout(30*time.Minute))
	stopOnError(w.t, err)
	w.t.Cleanup(session.Close)
	stopOnError(w.t, session.Begin())
	ordersClient{session.Client(), w.t}.poll(dormantOffset)
	committed, err := session.End(w.t.Context(), kgo.TryCommit)
	if err != nil || !committed {
		w.t.Fatalf("the group's offset was not committed: %v", err)
	}
	for range 2 {
		stopOnError(w.t, w.begin("aborted", fateAborted).EndTransaction(w.t.Context(), kgo.TryAbort))
		stopOnError(w.t, w.begin("committed", fateLive).EndTransaction(w.t.Context(), kgo.TryCommit))
	}
}

// evictProducer pushes a producer out of the table that segments carry. It comes last, because every
// later segment would carry the full table, and because the producer window is only five minutes.
func (w migrationWriter) evictProducer() {
	const row = `{"payload":"once","ts":"2026-01-02T03:04:05Z"}`
	w.Published.Retries = []recordedCall{w.ok(recordedCall{Method: "POST", Path: "/v1/streams/retried/rows?sequence=1&producer=" + evictedProducer, Body: "once"})}
	w.Published.Reads = []recordedCall{w.ok(recordedCall{Method: "GET", Path: "/v1/streams/retried/rows"})}
	const streams = 10
	for first := 0; first < segment.MaxProducers; first += streams {
		var body strings.Builder
		for i := range streams {
			fmt.Fprintf(&body, `{"stream":"s%d","producer":"%d","sequence":1,"rows":1}`+"\n%s\n", i, first+i, row)
		}
		w.ok(recordedCall{Method: "POST", Path: "/v1/rows", Body: body.String(), Header: http.Header{"Content-Type": {"application/x-ndjson"}}})
	}
	w.ok(recordedCall{Method: "POST", Path: "/v1/flush"})
	eventually(w.t, "the producer checkpoint is stored", func() bool {
		_, err := os.Stat(w.bucketFile(checkpointKey))
		return err == nil
	})
}

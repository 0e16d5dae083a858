//go:build unix

package cluster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/child"
)

const (
	bankPartitions         = 3
	bankTransactionTimeout = 20 * time.Second

	transfersSent  = "transfers sent"
	abortedEntries = "entries repeated after an abort"
)

// bank runs testdata/Bank.java, a Kafka Streams application with exactly_once_v2, and checks its output.
type bank struct {
	*run
	java   apachekafka.Java
	apps   []*member
	sender *kgo.Client
	live   *bankLedger // of a consumer that runs during the faults
}

func (r *run) startBank(instances int) {
	java, err := apachekafka.Compile(r.site.dir, "testdata/Bank.java")
	r.must(err)
	b := &bank{run: r, java: java, apps: r.newMembers("application", instances)}
	r.bank = b
	for _, topic := range []string{"transfers", "entries"} {
		r.ok(r.cli("topics create %s --partitions %d", topic, bankPartitions))
	}
	for _, app := range b.apps {
		b.startApp(app)
	}
	b.sender, _ = r.kafkaClient("producer", kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProduceRequestTimeout(callTimeout), kgo.UnknownTopicRetries(-1))
	r.every(r.pace, func(*rand.Rand) {
		debit, credit := postingsOf(r.add(transfersSent, 1) - 1)
		b.send("transfers", debit.transfer%bankPartitions, fmt.Sprint(debit.transfer, debit.account, credit.account, credit.change))
	})
	b.live = b.audit("live-consumer")
	seen := map[string]bool{}
	b.readEntries("uncommitted-consumer", kgo.ReadUncommitted(), func(_ int64, entry string) {
		if end := strings.LastIndexByte(entry, ' '); end > 0 {
			if seen[entry[:end]] {
				r.add(abortedEntries, 1)
			}
			seen[entry[:end]] = true
		}
	})
	r.every(r.pace*8, func(*rand.Rand) { r.watch.poll() })
	r.awaitAppends()
	r.paused("start")
}

func (b *bank) startApp(app *member) {
	dir, commitMillis := b.site.Dir(app.disk()), "100"
	if app == b.apps[0] { // faults find this one in a transaction, and the other often in a commit
		commitMillis = "1000"
	}
	b.must(os.MkdirAll(dir, 0o755))
	settings, err := apachekafka.WriteProperties(dir, map[string]string{
		"bootstrap.servers": strings.Join(b.kafkaAddresses(), ","), "application.id": "bank", "state.dir": dir, "group.instance.id": app.name,
		"processing.guarantee": "exactly_once_v2", "transaction.timeout.ms": fmt.Sprint(bankTransactionTimeout.Milliseconds()),
		// Every change is an entry, and restores read a cleaned changelog.
		"statestore.cache.max.bytes": "0", "commit.interval.ms": commitMillis, "topic.max.compaction.lag.ms": "30000",
		// These shorten the recovery from a fault.
		"session.timeout.ms": "15000", "request.timeout.ms": "10000", "max.poll.interval.ms": "60000", "metadata.max.age.ms": "10000",
	})
	b.must(err)
	args := b.java.Command(apachekafka.QuickStart(), "-Dorg.slf4j.simpleLogger.defaultLogLevel=info",
		"-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS", "Bank", settings)
	cmd := exec.CommandContext(b.ctx, args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "ROCKSDB_SHAREDLIB_DIR="+dir) // or each kill leaves a copy of the library
	p, err := launch(app.name, b.site.newLog(app.name)+".txt", cmd)
	b.must(err)
	app.proc.Store(p)
	b.following.Go(func() {
		if <-p.Gone; app.proc.Load() == p {
			b.must(p.failure())
		}
		for cause := range strings.Lines(p.out.String()) {
			b.add("stream threads replaced after "+strings.TrimSpace(cause), 1)
		}
	})
}

func (b *bank) send(topic string, partition int, value string) {
	begun := time.Now()
	b.sender.Produce(b.ctx, &kgo.Record{Topic: topic, Partition: int32(partition), Value: []byte(value)}, func(_ *kgo.Record, err error) {
		if b.appended(time.Since(begun)); err != nil && b.ctx.Err() == nil {
			b.complain("produce %q: %v", value, err)
		}
	})
}

func (b *bank) readEntries(reader string, level kgo.IsolationLevel, got func(offset int64, entry string)) {
	b.readTopic(reader, "entries", level, func(r *kgo.Record) { got(r.Offset, string(r.Value)) })
}

// audit starts a read_committed consumer.
func (b *bank) audit(reader string) *bankLedger {
	l := newBankLedger()
	b.readEntries(reader, kgo.ReadCommitted(), func(offset int64, entry string) { b.check(reader, l.enter(offset, entry)) })
	return l
}

func (b *bank) check(reader string, err error) {
	if err != nil {
		b.complain("%s: %v", reader, err)
	}
}

// await allows for a JVM that starts on an overloaded machine.
func (b *bank) await(l *bankLedger, transfers, closed int) {
	b.must(child.Poll(b.ctx, 2*patience, "the transfers are committed", func() (bool, error) {
		err := l.covers(transfers, closed)
		return err == nil, err
	}))
}

// awaitTransfers returns once all earlier transfers are committed, and a new one from each partition.
func (b *bank) awaitTransfers() {
	b.await(b.live, b.count(transfersSent)+bankPartitions, 0)
	b.sleep(300*time.Millisecond + rand.N(time.Second)) // or every fault would follow a commit
}

// drain ends the application after its last transfer. A transaction that never ends would hide a closing entry.
func (b *bank) drain() {
	sent := b.count(transfersSent)
	b.await(b.live, sent, 0)
	for _, app := range b.apps {
		b.must(app.kill())
	}
	for p := range bankPartitions {
		b.send("entries", p, closingEntry)
	}
	b.await(b.live, sent, bankPartitions)
	late := b.audit("late-consumer")
	b.await(late, sent, bankPartitions)
	b.compare("late-consumer", late)
}

// judge reads the entries from the bucket.
func (b *bank) judge() {
	l := newBankLedger()
	for p := range bankPartitions {
		for _, row := range b.readAll(fmt.Sprint("cat topics/entries/", p)) {
			b.check("cat", l.enter(row.offset, row.payload))
		}
	}
	b.check("cat", l.covers(b.count(transfersSent), bankPartitions))
	b.compare("cat", l)
}

// compare takes a ledger whose partitions are all closed.
func (b *bank) compare(reader string, l *bankLedger) {
	if !maps.Equal(l.offsets, b.live.offsets) {
		b.complain("%s and the live consumer got entries at different offsets", reader)
	}
}

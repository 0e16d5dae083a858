//go:build unix

package cli

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/segment"
)

// TestRollingUpgrade replaces two writers of the newest release, while an idempotent producer
// and a group stay connected, and a shipper sends and retries keyed requests. Each version takes a shard from the other, forwards requests to it,
// and compacts and reads its rows. On PostgreSQL, appends are mirrored.
// It ends by raising the format level.
func TestRollingUpgrade(t *testing.T) {
	effort.Upgrade(t)
	t.Parallel()
	all := releases(t)
	current := buildBinary(t)
	released := releasedProgram(t, all[len(all)-1])
	for _, engine := range []string{"sqlite", "postgres"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			u := startUpgrade(t, newDataSet(t, engine), released)
			u.check("released-writers", current)
			u.replace(0, syscall.SIGTERM, current)
			if engine == "postgres" { // SQLite does not show the release of a process
				cli(t, "", u.args("upgrade", "--yes")...).want(t, exitFailed, "stays at 0.7.0")
			}
			u.check("one-upgraded", released)
			u.replace(1, syscall.SIGTERM, released)
			u.check("shard-handed-back", current)
			u.replace(1, syscall.SIGKILL, current)
			u.check("both-upgraded", released)
			u.finish(released, current)
			u.downgrade(released)
			u.exclude(released)
		})
	}
}

// releasedProgram returns the path of a release's binary.
func releasedProgram(t *testing.T, release string) string {
	t.Helper()
	return strings.TrimSpace(string(runProgram(t, filepath.Join(moduleRoot, "tools", "released"), "binary", release)))
}

// upgrade is a deployment of two automatic writers, with its clients.
type upgrade struct {
	*dataSet
	t           *testing.T
	writers     [2]*child
	http, kafka [2]string

	acknowledged atomic.Int64 // records in each partition
	pauseAt      atomic.Int64 // the producer waits when it has sent this many, unless it is 0
	stopProducer func()
	shipped      []string // the events of each of shippedStreams; read it after stopProducer
	member       ordersClient
	committed    orderOffsets
	rows         string // appended over HTTP to one stream of each shard
}

func startUpgrade(t *testing.T, d *dataSet, binary string) *upgrade {
	u := &upgrade{dataSet: d, t: t}
	runProgram(t, binary, u.args("topology", "set", "--shards", "2")...)
	if u.mirrors() {
		runProgram(t, binary, u.args("mirror", "enable", "--yes")...)
	}
	for i := range u.writers {
		u.http[i], u.kafka[i] = testport.Address(t), testport.Address(t)
		u.launch(i, binary)
	}
	runProgram(t, binary, "topics", "create", ordersTopic, "--partitions", fmt.Sprint(ordersPartitions), "--server", u.writers[0].url)
	// A new coordinator knows only the members that have finished joining, so no shard may move
	// during the first join. The first check completes it.
	u.awaitSpread()
	u.member = joinBilling(t, u.kafka[:]...)

	c, stop := newOrdersClient(t, u.kafka[:], kgo.StopProducerOnDataLossDetected()), make(chan struct{})
	var producer sync.WaitGroup
	producer.Go(func() { u.produce(c, stop) })
	producer.Go(func() { u.ship(stop) })
	u.stopProducer = sync.OnceFunc(func() { close(stop); producer.Wait() })
	t.Cleanup(func() { c.Close(); u.stopProducer() }) // only Close interrupts an idempotent batch
	return u
}

func (u *upgrade) launch(i int, binary string) {
	disk := filepath.Join(u.dir, fmt.Sprint("writer-", i))
	w := startProcess(u.t, binary, with(u.writerArgs(disk), "--shards", "auto", "--http", u.http[i], "--kafka", u.kafka[i])...)
	u.writers[i] = w
	u.t.Cleanup(func() {
		if err := w.kill(); u.t.Failed() {
			u.t.Logf("writer %d, %s: %v\n%s", i, binary, err, w.log)
		}
	})
}

// awaitSpread returns once each writer serves one shard.
func (u *upgrade) awaitSpread() {
	for _, w := range u.writers {
		waitForShards(u.t, w.url, 1)
	}
}

func (u *upgrade) replace(i int, signal syscall.Signal, binary string) {
	if err := u.writers[i].end(signal); signal != syscall.SIGKILL {
		stopOnError(u.t, err)
		waitForShards(u.t, u.writers[1-i].url, 2)
		u.consume()
	}
	u.launch(i, binary)
}

// produce appends to all partitions until stop is closed.
func (u *upgrade) produce(c ordersClient, stop <-chan struct{}) {
	for pace := time.Tick(100 * time.Millisecond); ; {
		select {
		case <-stop:
			return
		case <-pace:
		}
		offset := u.acknowledged.Load()
		if limit := u.pauseAt.Load(); limit != 0 && offset >= limit {
			continue
		}
		var records []*kgo.Record
		for p := range int32(ordersPartitions) {
			records = append(records, orderAt(p, offset))
		}
		for _, r := range c.ProduceSync(u.t.Context(), records...) {
			if r.Err != nil || r.Record.Offset != offset {
				u.t.Errorf("record %d of partition %d got offset %d: %v", offset, r.Record.Partition, r.Record.Offset, r.Err)
				return
			}
		}
		u.acknowledged.Add(1)
	}
}

func shippedStreams() (streams []string) {
	for i := range 8 {
		streams = append(streams, fmt.Sprint("shipped-", i))
	}
	return streams
}

// ship sends each request to both writers until they have acknowledged it, so the second is a retry.
func (u *upgrade) ship(stop <-chan struct{}) {
	for pace := time.Tick(100 * time.Millisecond); ; {
		select {
		case <-stop:
			return
		case <-pace:
		}
		if u.pauseAt.Load() != 0 {
			continue
		}
		event := fmt.Sprint(len(u.shipped))
		var body strings.Builder
		for _, stream := range shippedStreams() {
			fmt.Fprintf(&body, `{"stream":%q,"rows":1}`+"\n%s\n", stream, event)
		}
		for _, address := range u.http {
			for !u.acceptsKeyed(address, event, body.String()) && u.t.Context().Err() == nil {
				<-pace
			}
		}
		u.shipped = append(u.shipped, event)
	}
}

func (u *upgrade) acceptsKeyed(address, key, body string) bool {
	req, err := http.NewRequestWithContext(u.t.Context(), http.MethodPost, "http://"+address+"/v1/rows?ack=shared", strings.NewReader(body))
	if err != nil {
		u.t.Error(err)
		return true
	}
	req.Header.Set("Idempotency-Key", key)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false // the writer is being replaced
	}
	return resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

// consume has the group read and commit beyond the records that are in flight now.
func (u *upgrade) consume() {
	u.member.wantCommitted(u.committed)
	u.committed = u.member.consume(u.committed, u.acknowledged.Load()+2)
	stopOnError(u.t, u.member.retry(func() error { return u.member.CommitUncommittedOffsets(u.t.Context()) }))
}

// check uses each shard through its owner and through the other writer, and then compacts.
func (u *upgrade) check(stage, auditor string) {
	u.t.Log(stage)
	u.awaitSpread()
	u.consume()
	for i, w := range u.writers {
		row, other := fmt.Sprint(stage, "-", i), u.writers[1-i]
		u.rows = strings.TrimSpace(u.rows + " " + row)
		for shard := range segment.Shard(2) {
			call := recordedCall{Method: "POST", Path: "/v1/streams/" + streamOf(2, shard) + "/rows?sequence=1&producer=" + row, Body: row}
			for _, server := range []string{w.url, other.url} { // the second is a retry
				if got := call.send(u.t, server); got.Status >= http.StatusMultipleChoices {
					u.t.Fatalf("%+v", got)
				}
				cli(u.t, "", "cat", streamOf(2, shard), "--server", server).wantOut(u.t, u.rows)
			}
		}
	}
	recordedCall{Method: "POST", Path: "/v1/flush"}.send(u.t, u.writers[0].url)
	before := u.packs()
	eventually(u.t, "the auditor compacts", func() bool {
		// The auditor runs until no slot is left, and on a busy machine would never catch up with the producer.
		u.pauseAt.Store(u.acknowledged.Load() + 20)
		defer u.pauseAt.Store(0)
		runProgram(u.t, auditor, u.settleArgs()...)
		return u.packs() > before
	})
}

func (u *upgrade) packs() int {
	files, err := filepath.Glob(u.bucketFile(segment.PackPrefix + "*/*"))
	stopOnError(u.t, err)
	return len(files)
}

// finish reads everything again: over Kafka, and from the bucket with each binary.
func (u *upgrade) finish(binaries ...string) {
	u.stopProducer()
	end := u.acknowledged.Load()
	u.member.consume(u.committed, end)
	newOrdersClient(u.t, u.kafka[:], kgo.ConsumeTopics(ordersTopic)).consume(orderOffsets{}, end)
	for _, w := range u.writers {
		stopOnError(u.t, w.end(syscall.SIGTERM))
	}
	for _, binary := range binaries {
		var records int64
		for shard := range segment.Shard(2) {
			rows := runProgram(u.t, binary, u.args("cat", streamOf(2, shard))...)
			if !slices.Equal(strings.Fields(string(rows)), strings.Fields(u.rows)) {
				u.t.Errorf("%s reads %q, want %q", binary, rows, u.rows)
			}
			n := strings.Count(string(runProgram(u.t, binary, u.args("scan", fmt.Sprint(shard), "--ndjson")...)), `"topics/`+ordersTopic)
			if records += int64(n); n == 0 {
				u.t.Errorf("shard %d has no partition", shard)
			}
		}
		for _, stream := range shippedStreams() {
			if got := strings.Fields(string(runProgram(u.t, binary, u.args("cat", stream)...))); len(got) == 0 || !slices.Equal(got, u.shipped) {
				u.t.Errorf("%s reads %q in %s, want %q", binary, got, stream, u.shipped)
			}
		}
		if records != end*ordersPartitions {
			u.t.Errorf("%s reads %d records, want %d", binary, records, end*ordersPartitions)
		}
	}
	u.checkConsistent(u.t)
}

// exclude raises the format level. The release can then neither open the catalog nor rebuild it.
func (u *upgrade) exclude(released string) {
	wantRefused := func(args ...string) {
		out, err := exec.CommandContext(u.t.Context(), released, u.args(args...)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "newer") {
			u.t.Errorf("the release ran %v: %v\n%s", args, err, out)
		}
	}
	cli(u.t, "", u.args("upgrade", "--yes")...).want(u.t, exitOK)
	wantRefused("status")
	u.useEmptyCatalog(u.t)
	wantRefused("rebuild", "--dry-run")
}

// downgrade requires that the release can still open the catalog and rebuild it before strandline upgrade.
func (u *upgrade) downgrade(released string) {
	runProgram(u.t, released, u.args("status")...)
	u.useEmptyCatalog(u.t)
	runProgram(u.t, released, u.args("rebuild", "--yes", "--assume-stopped")...)
	for shard := range segment.Shard(2) {
		cli(u.t, "", u.args("cat", streamOf(2, shard))...).wantOut(u.t, u.rows)
	}
}

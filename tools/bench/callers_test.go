package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	process "github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/tools/bench/peer"
)

// TestLibraryAndServers runs every job against the real servers. It is not parallel because it changes directory.
func TestLibraryAndServers(t *testing.T) {
	if _, err := exec.LookPath("redis-server"); err != nil {
		t.Skip("needs redis-server")
	}
	t.Chdir("..") // the command is built in the root module
	binary := filepath.Join(t.TempDir(), "strandline")
	if err := process.Build(t.Context(), binary); err != nil {
		t.Fatal(err)
	}
	t.Run("run", func(t *testing.T) { checkRun(t, binary) })
	for _, name := range []string{peerHTTP, peerRedis, peerRedisMulti} {
		t.Run("batches to "+name, func(t *testing.T) { checkBatches(t, name, binary) })
	}
}

func checkRun(t *testing.T, binary string) {
	file := filepath.Join(t.TempDir(), "bench.json")
	var out, log bytes.Buffer
	if err := run(t.Context(), []string{
		"-dir", t.TempDir(), "-tmpfs", "-json", file, "-strandline", binary, "-record-bytes", "1024", "-producers", "1",
		"-only", "strandline library,strandline http,redis,JetStream server,bare-http",
		"-seconds", "0.05", "-server-seconds", "0.05", "-warm-seconds", "0.01", "-repetitions", "1", "-replays", "1", "-recent-mib", "2",
	}, &out, &log); err != nil {
		t.Fatalf("%v\n%s", err, log.String())
	}
	b, err := os.ReadFile(file)
	var r report
	if err = errors.Join(err, json.Unmarshal(b, &r)); err != nil {
		t.Fatal(err)
	}
	if len(r.Append) != 5 || len(r.Batch) != 4 || len(r.Recent) != 3 {
		t.Fatalf("%d appends, %d batches and %d reads; want 5, 4 and 3", len(r.Append), len(r.Batch), len(r.Recent))
	}
	for _, x := range append(r.Append, r.Batch...) {
		// On a stalled machine, a short window can end before any acknowledgement.
		if s := x.Sample; x.Peer != peerLibrary && s.AllocsPerRow > 0 || s.Rows > 0 && s.P50Micros <= 0 {
			t.Errorf("append: %+v", x)
		}
	}
	for _, x := range r.Recent {
		if x.Sample.Rows != 2048 || x.Sample.ReplayMBps <= 0 {
			t.Errorf("read: %+v", x)
		}
	}
	if want := "HTTP read of recent rows over XRANGE"; !strings.Contains(out.String(), want) {
		t.Errorf("the report lacks %q", want)
	}
}

// checkBatches verifies that a batch is stored as separate rows, and that a short read fails.
func checkBatches(t *testing.T, name, binary string) {
	p, err := peer.Find(name)
	if err != nil {
		t.Fatal(err)
	}
	l, err := p.Open(t.TempDir(), peer.Options{Binary: binary})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	source := records{size: 64, text: true}
	source.pool = source.random(1 << 10)
	batch := newProducer(l, 0, jobBatch, source)
	for i, rec := range batch.recs {
		source.renew(rec, uint64(i+1))
	}
	if err := batch.send(batch.recs); err != nil {
		t.Fatal(err)
	}
	read := task{RecordBytes: source.size, Records: batchRows}
	if _, err := timeRead(read, source, l.(peer.Reader).Read); err != nil {
		t.Error(err)
	}
	read.Records++
	if _, err := timeRead(read, source, l.(peer.Reader).Read); err == nil {
		t.Error("a read that lacks a row succeeded")
	}
	if used, err := serverCPU(l); err != nil || used <= 0 {
		t.Errorf("the server used %v of CPU: %v", used, err)
	}
}

func TestServersAreComparedWithServers(t *testing.T) {
	t.Parallel()
	var samples []taken
	for name, rate := range map[string]float64{peerShard: 1000, peerLibrary: 700, "etcd wal": 250, peerHTTP: 60, peerRedis: 50, peerBareHTTP: 120} {
		samples = append(samples, taken{jobAppend, 0, name, kib(16), sample{RowsPerSecond: rate, CPUMicrosPerRow: 600 / rate}})
	}
	r := newReport(machine{}, settings{RecordBytes: []int{1024}, Producers: []int{16}}, samples, nil, 0)
	if got := rowOf(r.Append, peerHTTP, kib(16)).Ratio; got != 1.2 {
		t.Errorf("HTTP is %v times the best server, want 1.2", got)
	}
	want := map[float64]bool{4: true, 0.7: false, 1.2: true, 2: false} // shard, library, HTTP and its CPU
	for _, g := range r.Goals {
		if holds, known := want[g.Value]; g.Holds != holds || known != (g.Value > 0) {
			t.Errorf("%+v", g)
		}
		delete(want, g.Value)
	}
	if len(want) > 0 {
		t.Errorf("no goal has the values %v", want)
	}
}

func TestLimitsListOnlyMeasuredPairs(t *testing.T) {
	t.Parallel()
	r := report{Settings: settings{Producers: []int{16}}, Samples: []taken{
		{jobAppend, 0, peerSyncingHTTP, kib(16), sample{RowsPerSecond: 30}},
		{jobAppend, 0, peerRedis, kib(16), sample{RowsPerSecond: 40}},
	}}
	var p page
	r.limits(&p)
	if text := p.String(); !strings.Contains(text, short(0.75)) || strings.Contains(text, peerShard) {
		t.Errorf("want only the handler's ratio of 0.75 to Redis:\n%s", text)
	}
}

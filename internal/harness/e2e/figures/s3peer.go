//go:build unix

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os/exec"
	"strings"
	"time"
)

// peerJob is the argument of tools/bench/slatedb/peer.js.
type peerJob struct {
	Mode        string          `json:"mode"`
	Path        string          `json:"path"`
	FlushMillis int             `json:"flushMillis"`
	Rows        int             `json:"rows"`
	RowBytes    int             `json:"rowBytes"`
	BatchRows   int             `json:"batchRows"`
	Schedule    []time.Duration `json:"schedule"`
}

type peerResult struct {
	Seconds, BindingSeconds float64
	Latencies               []float64
	cost                    *cost
}

// slateDB runs a job through the deployment's proxy. Starting Node and opening the database
// are not measured.
func (d *deployment) slateDB(ctx context.Context, mode string, job peerJob) (r peerResult, err error) {
	job.Mode = mode
	arg, err := json.Marshal(job)
	if err != nil {
		return r, err
	}
	cmd := exec.CommandContext(ctx, "node", "tools/bench/slatedb/peer.js", string(arg))
	cmd.Env = d.env("CLOUD_PROVIDER=aws", "AWS_ENDPOINT=http://"+d.proxy.Endpoint(), "AWS_ALLOW_HTTP=true", "AWS_REGION=us-east-1",
		"AWS_BUCKET="+d.bucket, "AWS_UNSIGNED_PAYLOAD=true")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return r, err
	}
	d.proxy.SetProfile(d.profile) // before the first measured request can arrive
	if err := cmd.Start(); err != nil {
		return r, fmt.Errorf("%w; install Node 20 or later", err)
	}
	out := bufio.NewReader(stdout)
	if _, err = out.ReadString('\n'); err == nil {
		r.cost, err = d.measure(nil, func() error { return json.NewDecoder(out).Decode(&r) })
		r.cost.peak = highWater(cmd.Process.Pid)
	}
	if err = errors.Join(err, cmd.Wait()); err != nil {
		return r, fmt.Errorf("SlateDB %s (make bench-s3 installs it): %w: %.1000s", mode, err, stderr.String())
	}
	return r, nil
}

// peerLatency compares one shard with one database, at Strandline's default interval and at
// SlateDB's. SlateDB's flush interval is set from the PUT rate that Strandline used.
func peerLatency(ctx context.Context, d *deployment) error {
	// In a short run, the immediate first upload would raise the rate that SlateDB is allowed.
	due := schedule(d.scaled(3000), 100)
	for _, window := range []time.Duration{sharedWindow, 100 * time.Millisecond} {
		ours, err := d.loadNewWriter(ctx, due, "--shared-window", window.String())
		if err != nil {
			return err
		}
		millis := int(math.Round(1000 / ours.putRate()))
		peer, err := d.slateDB(ctx, "latency", peerJob{Path: "slatedb-" + window.String(), FlushMillis: millis, RowBytes: smallRow, Schedule: due})
		if err != nil {
			return err
		}
		peer.cost.steady = true
		d.row(fmt.Sprintf("Strandline append at %.1f PUT/s, p50", ours.putRate()), median(ours.latencies)*1000, "ms", target{}, ours.cost)
		d.row(fmt.Sprintf("SlateDB put at %.1f PUT/s, p50", peer.cost.putRate()), median(peer.Latencies)*1000, "ms", target{}, peer.cost)
		d.row("  its Node binding, at most", peer.BindingSeconds*1000, "ms", target{}, nil)
		d.row("  Strandline / SlateDB, p50", median(ours.latencies)/median(peer.Latencies), "x", below(1), nil)
		d.row("  Strandline / SlateDB, p99", p99(ours.latencies)/p99(peer.Latencies), "x", below(1), nil)
	}
	return nil
}

// peerBulk writes incompressible rows until they are in the bucket, and reads them back in a
// new process. The binding costs SlateDB a call per row, so large rows show the engine better.
func peerBulk(rowBytes, count int) func(context.Context, *deployment) error {
	return func(ctx context.Context, d *deployment) error {
		job := peerJob{Path: "slatedb", Rows: d.scaled(count), RowBytes: rowBytes, BatchRows: bulkBatchBytes / rowBytes}
		write, read, err := d.bulkRoundTrip(ctx, job)
		if err != nil {
			return err
		}
		compare := func(work string, ours *cost, peer peerResult) {
			megabytes := float64(job.Rows*rowBytes) / 1e6
			d.row(fmt.Sprintf("Strandline %s, rows of %d B", work, rowBytes), megabytes/ours.wall, "MB/s", target{}, ours)
			d.row("SlateDB "+work, megabytes/peer.Seconds, "MB/s", target{}, peer.cost)
			d.row("  Strandline / SlateDB, time", ours.wall/peer.Seconds, "x", below(1), nil)
		}
		peer, err := d.slateDB(ctx, "bulk", job)
		if err != nil {
			return err
		}
		compare("bulk write", write, peer)
		d.row("  Node binding, not counted: would add", 100*peer.BindingSeconds/peer.Seconds, "%", target{}, nil)
		if peer, err = d.slateDB(ctx, "scan", job); err != nil {
			return err
		}
		compare("cold scan", read, peer)
		memory, err := d.slateDB(ctx, "memoryScan", job)
		if err != nil {
			return err
		}
		d.row("  Node binding, counted: in-memory scan takes", 100*memory.Seconds/peer.Seconds, "%", target{}, nil)
		return nil
	}
}

func (d *deployment) bulkRoundTrip(ctx context.Context, job peerJob) (write, read *cost, err error) {
	w, err := d.writer(ctx)
	if err != nil {
		return nil, nil, err
	}
	// Like log lines, the rows have no newline. The client would send other rows in base64.
	data := bytes.ReplaceAll(randomBytes(job.Rows*job.RowBytes), []byte{'\n'}, []byte{' '})
	write, err = d.measure(w, func() error { return errors.Join(w.appendBulk(ctx, data, job.RowBytes), w.client.Flush(ctx)) })
	if err = errors.Join(err, w.shutdown(), d.prepare(ctx, "auditor", "--once", "--settle-age", "0s")); err != nil {
		return nil, nil, err
	}
	cmd, out := d.command(ctx, "cat", "bulk"), &outputCount{}
	cmd.Stdout = out
	if read, err = d.run(cmd); err == nil && out.bytes < len(data) {
		err = fmt.Errorf("cat printed %d bytes of %d", out.bytes, len(data))
	}
	return write, read, err
}

//go:build unix

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

const (
	// filesRows take about 490 MB.
	filesRows = 1_900_000
	filesMiB  = 400
)

// filesTargets are ratios to plain files: the least rates, and the most uploaded bytes.
type filesTargets struct{ write, read, compact, readCompacted, bytes float64 }

// filesBench compares the writer, the reader and the auditor with a pipe through zstd and s5cmd.
type filesBench struct {
	*deployment
	streams, rows int
	input         string
	inputMB       float64
	toolEnv       []string
	download      string // the baseline's script
}

func againstFiles(streams int, want filesTargets) func(context.Context, *deployment) error {
	return onDisk(nil, func(ctx context.Context, d *durable) (err error) {
		f := &filesBench{deployment: d.deployment, streams: streams, rows: d.scaled(filesRows), input: filepath.Join(d.dir, "events")}
		if _, err := exec.LookPath("zstd"); err != nil {
			return fmt.Errorf("%w; install it for this comparison", err)
		}
		if f.toolEnv, err = d.s5cmdEnv(ctx); err != nil {
			return err
		}
		if err := f.generate(); err != nil {
			return err
		}
		if err := d.create(ctx); err != nil { // while the bucket is empty
			return err
		}
		return f.compare(ctx, want)
	})
}

// generate writes JSON lines of about 250 bytes, each for a random stream.
func (f *filesBench) generate() error {
	file, err := os.Create(f.input)
	if err != nil {
		return err
	}
	const format = `{"device":%q,"at":%q,"severity":"normal","gateway":"warehouse-%d","message_id":"%016x%016x","uptime":%d,` +
		`"sensor":"/floor/2/racks/%d/air","battery":100,"celsius":%.3f,"note":"periodic reading sent"}` + "\n"
	out, random := bufio.NewWriterSize(file, 1<<20), rand.New(rand.NewPCG(1, 0))
	for n := range f.rows {
		at := time.Unix(1_800_000_000+int64(n/1000), 1000*random.Int64N(1e6)).UTC()
		size, _ := fmt.Fprintf(out, format, streamName(random.IntN(f.streams)), at.Format(time.RFC3339Nano), n%5, // Flush reports errors
			random.Uint64(), random.Uint64(), random.IntN(1e6), random.IntN(1e5), 100*random.Float64())
		f.inputMB += float64(size) / 1e6
	}
	return errors.Join(out.Flush(), file.Close())
}

// compare runs each baseline next to the work that it is compared with, because a shared host's
// speed changes within a minute.
func (f *filesBench) compare(ctx context.Context, want filesTargets) error {
	s5cmd := pinnedTool + " s5cmd --log error --endpoint-url http://" + f.proxy.Endpoint()
	object := " --part-size 8 --concurrency 8 s3://" + f.bucket + "/files/events.zst"
	upload := "zstd -1 -T2 -q | " + s5cmd + " pipe" + object
	f.download = s5cmd + " cat" + object + " | zstd -d -q"
	put, err := f.pipe(ctx, `<"$0" `+upload, 0)
	if err != nil {
		return err
	}
	write, err := f.write(ctx)
	if err != nil {
		return err
	}
	f.report(fmt.Sprintf("append to %d streams, until uploaded", f.streams), costPair{write, put}, want.write)
	f.row("  bytes uploaded, compared with files", float64(write.UploadedBytes)/float64(put.UploadedBytes), "x", atMost(want.bytes), nil)
	if err := f.cat(ctx, "cat before compaction", want.read); err != nil {
		return err
	}
	recompress, err := f.pipe(ctx, f.download+" | "+upload+".copy", 0)
	if err != nil {
		return err
	}
	compact, err := f.run(f.command(ctx, "auditor", "--once", "--settle-age", "0s", "--linger", "1ms"))
	if err != nil {
		return err
	}
	f.report("compaction", costPair{compact, recompress}, want.compact)
	if err := f.cat(ctx, "cat after compaction", want.readCompacted); err != nil {
		return err
	}
	return f.floors(ctx, put)
}

// pipe measures a shell script, whose $0 is the input, and verifies the number of lines that it prints.
func (f *filesBench) pipe(ctx context.Context, script string, lines int) (*cost, error) {
	cmd, out := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", script, f.input), &outputCount{}
	cmd.Env, cmd.Stdout = f.toolEnv, out
	c, err := f.run(cmd)
	c.peak = 0 // that of the shell
	if err == nil && out.lines != lines {
		err = fmt.Errorf("%s printed %d lines, want %d", script, out.lines, lines)
	}
	return c, err
}

// write counts the CPU time of the client and the writer, and the larger of their peaks.
func (f *filesBench) write(ctx context.Context, flags ...string) (_ *cost, err error) {
	w, err := f.writer(ctx)
	if err != nil {
		return nil, err
	}
	input, err := os.Open(f.input)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, input.Close(), w.shutdown()) }()
	destination := "--key-field=device"
	if f.streams == 1 {
		destination = streamName(0)
	}
	cmd := f.command(ctx, append([]string{"append", destination, "--server", w.url}, flags...)...)
	cmd.Stdin = input
	var sender used
	cpuBefore := cpuSeconds([]int{w.PID()})
	c, err := f.measure(w, func() (err error) {
		if sender, err = runWatched(cmd); err != nil {
			return err
		}
		_, err = f.request(ctx, http.MethodPost, w.url+"/v1/flush", nil)
		return err
	})
	c.cpu = sender.cpu + cpuSeconds([]int{w.PID()}) - cpuBefore
	c.peak = max(c.peak, sender.peak)
	return c, err
}

func (f *filesBench) cat(ctx context.Context, work string, least float64) error {
	source := "--prefix=s"
	if f.streams == 1 {
		source = streamName(0)
	}
	p, err := f.besideDownloads(ctx, func() (*cost, error) { return f.read(ctx, f.rows, "cat", source) })
	if err != nil {
		return err
	}
	f.report(work, p, least)
	return nil
}

func (f *filesBench) besideDownloads(ctx context.Context, read func() (*cost, error)) (costPair, error) {
	return medianPair(read, func() (*cost, error) { return f.pipe(ctx, f.download, f.rows) })
}

func (f *filesBench) rate(work string, c *cost) {
	f.row(work, f.inputMB/c.wall, "MB/s", target{}, c)
	f.row("  CPU", 1000*c.cpu/f.inputMB, "s/GB", target{}, nil)
}

func (f *filesBench) report(work string, p costPair, least float64) {
	f.rate(work, p.ours)
	f.rate("  files", p.baseline)
	f.row("  rate, compared with files", p.ratio(), "x", atLeast(least), nil)
	f.row("  memory", p.ours.peakMiB(), "MiB", atMost(filesMiB), nil)
}

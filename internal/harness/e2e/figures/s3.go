//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/internal/harness/realstore"
)

// scenario prints one or more rows of the table. Each gets a new deployment.
type scenario struct {
	name   string
	shards int
	run    func(context.Context, *deployment) error
}

// These take as long as all other scenarios together, so they run only on request.
const (
	millionStreams = "streams-1m"
	churnedStreams = "churn"
	largeBackup    = "backup-100k"
)

func (s scenario) onRequest() bool {
	return s.name == millionStreams || s.hasLongTimeout() || strings.HasPrefix(s.name, peerScenarios)
}

func (s scenario) hasLongTimeout() bool { return s.name == churnedStreams || s.name == largeBackup }

func scenarios() []scenario {
	return []scenario{
		{"idle", 1, idleAck},
		{"shared-4", 4, sharedAcks(0.35)},
		{"shared-16", 16, sharedAcks(0.75)},
		{"shared-64", 64, sharedAcks(2.5)},
		{"window", 1, shortWindow},
		{"outage", 4, outageRecovery},
		{"mirror-4", 4, onDisk(nil, mirroredAcks)},
		{"mirror-16", 16, onDisk(nil, mirroredAcks)},
		{"mirror-64", 64, onDisk(nil, mirroredAcks)},
		{"mirror-bulk", 64, onDisk(nil, mirroredBulk)},
		{"mirror-bill", 16, mirrorBill},
		{"mirror-failover", 4, onDisk(nil, mirrorFailover)},
		{"mirror-reads", 4, onDisk(nil, mirrorReads)},
		{"mirror-table", 16, onDisk(map[string]string{"autovacuum_naptime": "1s"}, mirrorTable)},
		{"safe-bulk-1", 4, safeBulk(1, (*filesBench).generate)},
		{"safe-bulk-100", 4, safeBulk(100, (*filesBench).generate)},
		{"safe-bulk-20k", 4, safeBulk(20_000, (*filesBench).generate)},
		{"safe-bulk-base64", 1, safeBulk(1, (*filesBench).generateBase64)},
		{"safe-sequential", 1, sequentialCaller},
		{"safe-consumer", 1, onDisk(nil, consumerAcks)},
		{"safe-keyed", 4, onDisk(nil, keyedRequests)},
		{"kafka-acks", 4, kafkaAcks},
		{"kafka-mirror", 4, onDisk(nil, kafkaMirroredAcks)},
		{"kafka-bulk", 1, kafkaBulk},
		{"kafka-history", 1, kafkaHistory},
		{"kafka-idle", 4, kafkaIdle},
		{"kafka-native", 1, kafkaNative},
		{"kafka-delete-up", 4, kafkaDeleteWithUp},
		{"kafka-delete-writers", 6, onDisk(nil, kafkaDeleteWithWriters)},
		{"compacted-updates", 1, compactedUpdates},
		{"compacted-keys", 1, compactedKeys},
		{"compacted-partitions", 4, compactedPartitions},
		{"slot-size", 1, slotSize},
		{"backlog", 1, backlogUpload},
		{"history", 1, settledHistory},
		{"small-slots", 1, smallSlots},
		{"followers", 1, manyFollowers},
		{"files-1", 4, againstFiles(1, filesTargets{write: 0.5, read: 0.9, compact: 2.3, readCompacted: 0.9, bytes: 1.06})},
		{"files-100", 4, againstFiles(100, filesTargets{write: 0.35, read: 0.7, compact: 1, readCompacted: 0.7, bytes: 1.14})},
		{"files-20k", 4, againstFiles(20_000, filesTargets{write: 0.35, read: 0.2, compact: 0.35, readCompacted: 0.3, bytes: 3.3})},
		{"export-1", 4, exportStreams(1)},
		{"export-100", 4, exportStreams(100)},
		{"export-20k", 4, exportStreams(20_000)},
		{"export-table", 4, exportTables},
		{"scan-sql", 4, scanStatements},
		{"key-field", 4, keyFieldOnPostgres},
		{"streams", 4, manyStreams(100_000)},
		{"rebuild", 4, rebuildCatalog},
		{"index", 4, indexSpeed},
		{"index-100k-dir", 4, inDirectories(indexMemory)},
		{"backup-copy-large", 1, withVault(backupLargeObjects)},
		{"backup-copy-small", 4, withVault(backupSmallObjects)},
		{"backup-age", 1, withVault(backupAge)},
		{"backup-latency", 4, onDisk(nil, backupLatency)},
		{"backup-bytes", 1, withVault(backupBytes)},
		{"backup-10k", 4, backupManyObjects(10_000)},
		{"backup-100k-dir", 4, inDirectories(backupManyObjects(100_000))},
		{largeBackup, 4, backupManyObjects(100_000)},
		{millionStreams, 4, manyStreams(1_000_000)},
		{churnedStreams, 4, streamChurn},
		{"slatedb-latency", 1, peerLatency},
		{"slatedb-small", 1, peerBulk(smallRow, 50_000)},
		{"slatedb-large", 1, peerBulk(64<<10, 4000)},
		{"peer-client", 4, against((*deployment).startRedis, clientAppends)},
		{"peer-http", 4, against((*deployment).startElectric, httpAppends)},
		{"peer-follow", 4, against((*deployment).startElectric, busyFollower)},
		{"peer-read", 4, against((*deployment).startElectric, streamReads)},
		{"peer-shards", 4, onDisk(nil, manyShards)},
		{"peer-shared", 1, onDisk(nil, sharedAppendsBesideS2)},
	}
}

// selectScenarios resolves the value of -rows.
func selectScenarios(list string) ([]scenario, error) {
	all := scenarios()
	if list == "" {
		return slices.DeleteFunc(all, scenario.onRequest), nil
	}
	return matching("-rows", list, all)
}

func (s scenario) String() string { return s.name }

// matching selects items by a flag's comma-separated names or patterns.
func matching[T fmt.Stringer](flagName, list string, all []T) ([]T, error) {
	var selected []T
	for pattern := range strings.SplitSeq(list, ",") {
		before := len(selected)
		for _, s := range all {
			if ok, err := path.Match(pattern, s.String()); ok && err == nil {
				selected = append(selected, s)
			}
		}
		if len(selected) == before {
			return nil, fmt.Errorf("%s: %q matches nothing; choose from %v", flagName, pattern, all)
		}
	}
	return selected, nil
}

// s3Bench is one run of the table.
type s3Bench struct {
	binary, root string
	scale        float64
	timeout      time.Duration
	profile      faultproxy.Profile
	minio        *realstore.Server
	out          io.Writer

	met, missed, failed int
}

func runS3(ctx context.Context, args []string) (err error) {
	b := &s3Bench{profile: faultproxy.S3Profile(), out: os.Stdout}
	fs := flag.NewFlagSet("figures s3", flag.ExitOnError)
	list := fs.String("rows", "", "comma-separated names or patterns (default: all but "+millionStreams+", "+churnedStreams+", "+largeBackup+" and "+peerScenarios+"*): "+fmt.Sprint(scenarios()))
	dir := fs.String("dir", os.TempDir(), "directory for buckets, catalogs and writers; the mirror scenarios keep only the bucket there, and the rest in TMPDIR")
	fs.StringVar(&b.binary, "binary", "bin/strandline", "the binary to measure")
	fs.Float64Var(&b.scale, "scale", 1, "factor on sizes and durations; the targets apply at 1")
	fs.Float64Var(&b.profile.Jitter, "jitter", 0, "mean extra latency as a fraction of the fixed latency")
	fs.Int64Var(&b.profile.BytesPerSecond, "rate", b.profile.BytesPerSecond, "bytes per second and connection; the targets apply at the default")
	fs.DurationVar(&b.timeout, "timeout", 0, "time limit per scenario (default 15m, or 2h with "+churnedStreams+" or "+largeBackup+")")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if b.scale < 0.01 || b.profile.Jitter < 0 || fs.NArg() > 0 {
		return errors.New("s3 takes only flags, with -scale at least 0.01 and -jitter at least 0; see s3 -h")
	}
	selected, err := selectScenarios(*list)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(selected, scenario.hasLongTimeout) {
		b.timeout = cmp.Or(b.timeout, 2*time.Hour)
	}
	b.timeout = cmp.Or(b.timeout, 15*time.Minute)
	return b.withMinio(ctx, *dir, func() error { return b.table(ctx, selected) })
}

// withMinio runs work while MinIO serves a temporary directory in dir.
func (b *s3Bench) withMinio(ctx context.Context, dir string, work func() error) (err error) {
	if _, err := exec.LookPath(b.binary); err != nil {
		return fmt.Errorf("-binary: %w; run make build", err)
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	if b.root, err = os.MkdirTemp(dir, "strandline-bench-s3-*"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.root)) }()
	if b.minio, err = realstore.Start(ctx, realstore.KindMinio, filepath.Join(b.root, "minio")); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.minio.Kill()) }()
	return work()
}

const rowFormat = "%-46s %17s %9s %-6s %7v %8v %8s %8s %8s %9s\n"

// table runs the scenarios. A missed target is reported; only a failed measurement is an error.
func (b *s3Bench) table(ctx context.Context, selected []scenario) error {
	b.printf("MinIO behind %v per read, %v per write, %d MB/s per connection, jitter %g; scale %g; %d cores.\n",
		b.profile.ReadDelay, b.profile.WriteDelay, b.profile.BytesPerSecond/1e6, b.profile.Jitter, b.scale, runtime.NumCPU())
	b.printf("$/month prices requests only: a steady load for 30 days or, marked *, the job once per hour.\n\n")
	b.printf(rowFormat, "WORK", "MEASURED", "TARGET", "", "GET", "PUT+LIST", "MB DOWN", "MB UP", "PEAK MiB", "$/MONTH")
	start := time.Now()
	for _, s := range selected {
		b.printf("\n[%s] at %v\n", s.name, time.Since(start).Round(time.Second))
		b.check(s.name, b.deploy(ctx, s.shards, s.run))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return b.summary(start)
}

func (b *s3Bench) summary(start time.Time) error {
	b.printf("\n%d targets met, %d missed, %d measurements failed, in %v.\n", b.met, b.missed, b.failed, time.Since(start).Round(time.Second))
	if b.failed > 0 {
		return errors.New("some measurements failed; see the lines marked FAILED")
	}
	return nil
}

func (b *s3Bench) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(b.out, format, args...) // there is nowhere to report a failed write
}

// check reports a failed measurement and returns whether it succeeded.
func (b *s3Bench) check(work string, err error) bool {
	if err != nil {
		b.failed++
		b.printf("%-46s FAILED: %v\n", work, err)
	}
	return err == nil
}

func (b *s3Bench) scaled(n int) int { return max(1, int(float64(n)*b.scale)) }

// target bounds a figure. The zero value marks a figure that has no target.
type target struct {
	relation string
	bound    float64
}

func atMost(bound float64) target  { return target{"<=", bound} }
func below(bound float64) target   { return target{"<", bound} }
func atLeast(bound float64) target { return target{">=", bound} }

func (t target) metBy(v float64) bool {
	return t.relation == "<=" && v <= t.bound || t.relation == "<" && v < t.bound || t.relation == ">=" && v >= t.bound
}

// cost is what a piece of work used.
type cost struct {
	used
	faultproxy.Traffic
	steady bool // a continuous load and not a single job
}

func (c *cost) downloadedMB() float64 { return float64(c.DownloadedBytes) / 1e6 }
func (c *cost) peakMiB() float64      { return float64(c.peak) / (1 << 20) }
func (c *cost) putRate() float64      { return float64(c.Writes) / c.wall }

// monthly prices the requests as S3 Standard does.
func (c *cost) monthly() string {
	const perWrite, perRead, hours = 0.005 / 1000, 0.0004 / 1000, 30 * 24
	dollars := float64(c.Writes+c.Lists)*perWrite + float64(c.Reads)*perRead
	if c.steady {
		return fmt.Sprintf("%.2f", dollars/c.wall*3600*hours)
	}
	return fmt.Sprintf("%.3f*", dollars*hours)
}

// judge counts a value as met or missed, if it has a target.
func (b *s3Bench) judge(t target, value float64) (bound, verdict string) {
	if t != (target{}) {
		bound = fmt.Sprint(t.relation, " ", t.bound)
		if t.metBy(value) {
			verdict, b.met = "met", b.met+1
		} else {
			verdict, b.missed = "MISSED", b.missed+1
		}
	}
	return bound, verdict
}

// row prints one figure. c is nil for a further figure of the work in the row above.
func (b *s3Bench) row(work string, value float64, unit string, t target, c *cost) {
	bound, verdict := b.judge(t, value)
	measured := fmt.Sprintf("%.4g %s", value, unit)
	if value >= 1000 {
		measured = fmt.Sprintf("%.0f %s", value, unit)
	}
	if c == nil {
		b.printf("%s\n", strings.TrimRight(fmt.Sprintf(rowFormat, work, measured, bound, verdict, "", "", "", "", "", ""), " \n"))
		return
	}
	peak := "-"
	if c.peak > 0 {
		peak = fmt.Sprintf("%.0f", c.peakMiB())
	}
	b.printf(rowFormat, work, measured, bound, verdict, c.Reads, c.Writes+c.Lists,
		fmt.Sprintf("%.2f", c.downloadedMB()), fmt.Sprintf("%.2f", float64(c.UploadedBytes)/1e6), peak, c.monthly())
}

package cli

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
)

// ownerFlags are the knobs of a process that owns shards: `up` and `writer`.
type ownerFlags struct {
	backend  backendFlags
	listen   listenFlags
	otlp     otlpFlags
	kafka    kafkaFlags
	steal    bool
	ack      string
	segBytes sizeFlag
	segAge   time.Duration
	writer   localtier.Config
	given    func(name string) bool

	consumerHold, quarantineMax sizeFlag
}

func (o *ownerFlags) register(f *pflag.FlagSet) {
	o.segBytes = sizeFlag(wal.DefaultSegmentBytes)
	o.writer.MinFreeDisk = localtier.DefaultMinFreeDisk
	o.given = f.Changed
	o.backend.register(f)
	o.backend.cache.register(f)
	o.listen.register(f, defaultHTTP)
	o.listen.registerAdvertise(f)
	o.otlp.register(f)
	o.kafka.register(f)
	o.kafka.login.register(f, &o.listen.access.tls)
	f.BoolVar(&o.steal, "steal", false, "take over shards even if another writer's lease has not expired, and keep them as a static writer")
	f.StringVar(&o.ack, "ack", "", "by default, acknowledge once rows are on this disk (local), also in the catalog (mirrored), or in the bucket (shared) (default: mirrored with PostgreSQL, shared with a bucket outside --dir, otherwise local)")
	f.Var(&o.segBytes, "segment-size", "seal and upload a segment at this size, 17MiB to 2GiB")
	f.DurationVar(&o.segAge, "segment-age", wal.DefaultSegmentAge, "seal and upload a segment at this age, 1s to 24h")
	f.DurationVar(&o.writer.WAL.BatchWindow, "batch-window", 0, "time to wait for more appends before each fsync, 0 to 10s")
	o.writer.WAL.Preallocate, o.writer.WAL.SpareFiles = wal.PreallocateAuto, wal.DefaultSpareFiles
	f.StringVar((*string)(&o.writer.WAL.Preallocate), "preallocate", string(wal.PreallocateAuto), "auto preallocates and reuses segment files; use off on copy-on-write file systems (btrfs, zfs)")
	f.IntVar(&o.writer.WAL.SpareFiles, "spare-files", wal.DefaultSpareFiles, "old segment files kept for reuse by each of the two most recently busy shards, 1 to 64")
	f.BoolVar(&o.writer.WAL.FullFsync, "full-fsync", true, "on macOS, flush the drive's cache on every fsync of the log; with false, a power cut can lose acknowledged rows")
	f.DurationVar(&o.writer.Housekeeping, "housekeeping", localtier.DefaultHousekeeping, "interval between cleanups of local segments that are already uploaded, 1s to 1h")
	f.DurationVar(&o.writer.SharedWindow, "shared-window", localtier.DefaultSharedWindow, "minimum interval between a shard's uploads for ack=shared; if unset, 1ms for a directory bucket, and clients that wait for each upload may shorten it")
	f.IntVar(&o.writer.PublishRate, "publish-rate", localtier.DefaultPublishRate, "maximum uploads per second for ack=shared, over all shards of this writer; if unset, 500 for a directory bucket")
	o.writer.MirrorRate, o.writer.MirrorMax = node.MirrorRate, localtier.DefaultMirrorMax
	f.Var((*sizeFlag)(&o.writer.MirrorRate), "mirror-rate", "ceiling on the compressed bytes per second that this writer copies to the catalog; at it, or at what the database sustains, the busiest shards are delayed, then wait for the bucket")
	f.Var((*sizeFlag)(&o.writer.MirrorMax), "mirror-max", "maximum bytes that this writer keeps in the catalog; beyond it, ack=mirrored waits for the bucket")
	f.DurationVar(&o.writer.LeaseTime, "lease-time", localtier.DefaultLeaseTime, "shard lease duration, and the longest that appends continue while the catalog is unreachable, 1s to 1h")
	f.Var((*sizeFlag)(&o.writer.MinFreeDisk), "min-free-disk", "reject appends when free disk space is below this size")
	o.consumerHold, o.quarantineMax = localtier.DefaultConsumerHold, localtier.DefaultQuarantineMax
	f.Var(&o.consumerHold, "consumer-hold-max", "maximum local data kept per shard for lagging consumers, at least 64MiB; if set, up also applies it to the bucket")
	f.Var(&o.quarantineMax, "quarantine-max", "fail /readyz when quarantined data exceeds this size")
	f.DurationVar(&o.writer.RetentionEvery, "retention-every", localtier.DefaultRetentionEvery, "interval between retention runs")
	f.BoolVar(&o.writer.HydrateAll, "hydrate-all", false, "download all published segments of owned shards, not only those that consumers need")
	f.BoolVar(&o.writer.AckAfterLease, "ack-after-lease", false, "keep acknowledging locally after the lease expires; such rows may never become part of the log")
}

// writerConfig leaves the pace of uploads to the writer, unless the user has set it.
func (o *ownerFlags) writerConfig() localtier.Config {
	c := o.writer
	if o.given == nil {
		return c
	}
	if !o.given("shared-window") {
		c.SharedWindow = 0
	}
	if !o.given("publish-rate") {
		c.PublishRate = 0
	}
	return c
}

// validate joins every fault.
func (o *ownerFlags) validate() error {
	o.writer.Ack = localtier.Ack(o.ack)
	o.writer.WAL.SegmentBytes = int64(o.segBytes)
	o.writer.WAL.SegmentAge = o.segAge
	o.writer.ConsumerHoldMax, o.writer.QuarantineMax = int64(o.consumerHold), int64(o.quarantineMax)
	errs := []error{o.backend.validate(), o.writer.Validate(), o.listen.validate(), o.otlp.validate(&o.listen), o.kafka.validate(&o.listen), o.validateEntry()}
	if o.listen.http == "" {
		errs = append(errs, errors.New("--http: a listen address is required"))
	}
	// A zero field means the default to the packages; to whoever typed it, it is wrong.
	for _, f := range []struct {
		name string
		zero bool
	}{
		{"segment-size", o.segBytes == 0},
		{"segment-age", o.segAge == 0},
		{"spare-files", o.writer.WAL.SpareFiles == 0},
		{"preallocate", o.writer.WAL.Preallocate == ""},
		{"housekeeping", o.writer.Housekeeping == 0},
		{"shared-window", o.writer.SharedWindow == 0},
		{"publish-rate", o.writer.PublishRate == 0},
		{"mirror-rate", o.writer.MirrorRate == 0},
		{"mirror-max", o.writer.MirrorMax == 0},
		{"lease-time", o.writer.LeaseTime == 0},
		{"consumer-hold-max", o.consumerHold == 0},
		{"quarantine-max", o.quarantineMax == 0},
		{"retention-every", o.writer.RetentionEvery == 0},
	} {
		if f.zero {
			errs = append(errs, fmt.Errorf("--%s 0: must be positive", f.name))
		}
	}
	if o.writer.MinFreeDisk == 0 {
		o.writer.MinFreeDisk = -1 // the package's word for "not checked"
	}
	return errors.Join(errs...)
}

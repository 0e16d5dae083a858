//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

// setup is a broker and its configuration. Strandline always runs without tuning flags.
type setup string

const (
	apacheDefault setup = "kafka"
	apacheFsync   setup = "kafka-fsync" // flush.messages=1
	plainUp       setup = "up"          // SQLite and a directory
	plainS3       setup = "s3"          // PostgreSQL, and MinIO behind the S3 profile
	mirroredS3    setup = "mirrored"    // the same with mirroring
	relayedS3     setup = "relayed"     // s3 with a relay window
)

func (s setup) String() string { return string(s) }
func (s setup) ours() bool     { return s != apacheDefault && s != apacheFsync }

// trial is one setup's turn in a round. Strandline gets a new deployment for each.
type trial struct {
	*kafkaBench
	setup    setup
	discard  bool     // a warm-up
	workload workload // the first of its group, which decides the servers

	address, topic string
	partitions     int
	peak           int64
	certificate    string // the writers' PEM file, if they use TLS

	// These are nil where the setup has none.
	site      *deployment
	server    *server
	databases []*pgserver.Server // the primary is first
	zones     []*zone
	brokers   []*apachekafka.Broker
}

func (t *trial) note(f figure, value float64) {
	if t.discard {
		return
	}
	if !slices.ContainsFunc(t.figures, func(other figure) bool { return other.name == f.name }) {
		t.figures = append(t.figures, f)
	}
	key := series{f.name, t.setup}
	t.samples[key] = append(t.samples[key], value)
}

func (t *trial) run(ctx context.Context, group []workload) error {
	t.workload = group[0]
	if !t.setup.ours() && t.workload.clustered() {
		return t.withKafkaCluster(ctx, func() error { return t.runWorkloads(ctx, group) })
	}
	if !t.setup.ours() {
		t.address, t.brokers = t.apache.Address, []*apachekafka.Broker{t.apache}
		return t.runWorkloads(ctx, group)
	}
	serve := func(ctx context.Context, d *deployment) (err error) {
		t.site = d
		defer func() { err = errors.Join(err, t.closeZones()) }()
		if err := t.startServers(ctx); err != nil {
			return err
		}
		return t.runWorkloads(ctx, group)
	}
	if t.setup == plainUp {
		return t.deploy(ctx, t.workload.shards(), func(ctx context.Context, d *deployment) (err error) {
			// They are deleted at the end, because ext4 creates files slowly after many were deleted.
			defer func() { d.disks = "" }()
			if d.disks, err = os.MkdirTemp(t.scratch, "up-*"); err != nil {
				return err
			}
			d.catalog = ""
			return serve(ctx, d)
		})
	}
	var settings map[string]string
	if t.workload.sustained {
		settings = pgserver.CountingCalls()
	}
	return t.deploy(ctx, t.workload.shards(), onDisk(settings, func(ctx context.Context, d *durable) (err error) {
		t.databases = []*pgserver.Server{d.pg}
		if t.workload.clustered() {
			var standby *pgserver.Server
			if standby, err = d.pg.OpenStandby(ctx, true); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, standby.Close()) }()
			t.databases = append(t.databases, standby)
		}
		if t.setup == mirroredS3 {
			if err := errors.Join(d.create(ctx), d.prepare(ctx, "mirror", "enable", "--yes")); err != nil {
				return err
			}
		}
		return serve(ctx, d.deployment)
	}))
}

func (t *trial) runWorkloads(ctx context.Context, group []workload) error {
	for _, w := range group {
		t.topics++
		// The name decides the partitions' shards, so Strandline gets the same one in every round.
		if t.topic, t.partitions = w.name, w.partitions; !t.setup.ours() {
			t.topic += fmt.Sprint(".", t.topics)
		}
		create := javaJob{Operation: opCreate}
		if t.setup == apacheFsync {
			create.Settings = map[string]string{"flush.messages": "1"}
			maps.Copy(create.Settings, w.peerSettings)
		}
		if _, err := t.java(ctx, create); err != nil {
			return err
		}
		syscall.Sync()
		if err := errors.Join(w.run(ctx, t), t.cleanUp(ctx)); err != nil {
			return err
		}
		t.notePeak()
	}
	t.report(figure{name: "peak memory, MiB", ceiling: 300}, float64(t.peak)/(1<<20))
	return nil
}

// cleanUp leaves no uploads or deletions for the next load. Strandline's topics are deleted with its deployment.
func (t *trial) cleanUp(ctx context.Context) error {
	if t.setup.ours() {
		return t.server.client.Flush(ctx)
	}
	if _, err := t.java(ctx, javaJob{Operation: opDelete}); err != nil {
		return err
	}
	return child.Poll(ctx, 5*time.Minute, "Kafka deletes "+t.topic, func() (bool, error) {
		left, err := filepath.Glob(filepath.Join(t.brokers[0].Data, t.topic+"-*"))
		return len(left) == 0, err
	})
}

// metered runs a job, and also returns the CPU seconds per GB of the servers and PostgreSQL.
// They include the uploads that follow the last acknowledgement.
func (t *trial) metered(ctx context.Context, job javaJob) (r javaResult, cpu float64, err error) {
	before := cpuSeconds(t.allPIDs())
	if r, err = t.java(ctx, job); err == nil && t.setup.ours() {
		err = t.server.client.Flush(ctx)
	}
	cpu = cpuSeconds(t.allPIDs()) - before
	if err == nil && cpu == 0 {
		err = errors.New("cannot read the server's CPU clock; run this on Linux")
	}
	return r, cpu / r.Bytes * 1e9, err
}

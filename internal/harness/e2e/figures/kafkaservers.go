//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/child"
)

// shardsPerWriter divides a cluster's shards evenly.
const shardsPerWriter = 2

func (w workload) clustered() bool { return w.writers > 1 }

func (w workload) shards() int {
	const defaultShards = 4
	return max(defaultShards, w.writers*shardsPerWriter)
}

// running returns Strandline's servers that have not been stopped.
func (t *trial) running() []*server {
	if t.site == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.site.servers), (*server).Ended)
}

// startServers starts Strandline on empty directories, and then turns the S3 profile on.
func (t *trial) startServers(ctx context.Context) error {
	defer t.site.proxy.SetProfile(t.profile)
	if t.workload.writers == 0 {
		return t.startUp(ctx, t.site.writerDir(len(t.site.servers)))
	}
	if t.workload.entry == tlsEntry {
		if err := t.useTLS(); err != nil {
			return err
		}
	}
	start := t.site.writer
	if t.workload.entry != noEntry {
		start = t.startZone
	}
	for range t.workload.writers {
		var err error
		t.server, t.address, err = kafkaWriter(ctx, func(ctx context.Context, flags ...string) (*server, error) {
			return start(ctx, append(flags, "--shards", "auto")...)
		})
		if err != nil {
			return err
		}
	}
	auditor, err := t.site.serve(ctx, "auditor")
	if err != nil {
		return err
	}
	if t.workload.entry == countedEntry {
		// Compaction would take every core from the writers and clients, which share no machine with it in production.
		if err := lowerPriority(auditor.cmd.Process.Pid); err != nil {
			return fmt.Errorf("lower the auditor's priority: %w", err)
		}
	}
	return t.awaitBalance(ctx)
}

func (t *trial) startUp(ctx context.Context, dir string) (err error) {
	t.server, t.address, err = kafkaWriter(ctx, func(ctx context.Context, flags ...string) (*server, error) {
		return t.site.serve(ctx, append([]string{"up", "--dir", dir}, flags...)...)
	})
	return err
}

func (t *trial) stopServers() (err error) {
	t.notePeak()
	for _, s := range t.running() {
		err = errors.Join(err, s.shutdown())
	}
	return err
}

// awaitBalance waits until every writer has its share of the shards, so that none moves during a load.
func (t *trial) awaitBalance(ctx context.Context) (err error) {
	cat, err := postgres.Open(ctx, postgres.Options{DSN: t.site.catalog})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cat.Close()) }()
	return child.Poll(ctx, 3*time.Minute, "the writers share the shards evenly", func() (bool, error) {
		chains, err := cat.Chains(ctx)
		owned, balanced := map[string]int{}, 0
		for _, c := range chains {
			owned[c.Address]++
		}
		for _, s := range t.running() {
			if owned[s.advertised()] == t.site.shards/t.workload.writers {
				balanced++
			}
		}
		return balanced == t.workload.writers, err
	})
}

// withKafkaCluster runs work on new brokers that each have a replica of every partition.
func (t *trial) withKafkaCluster(ctx context.Context, work func() error) (err error) {
	dir, err := os.MkdirTemp(t.scratch, "cluster-*")
	if err != nil {
		return err
	}
	defer func() {
		for _, b := range t.brokers {
			err = errors.Join(err, b.Kill())
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	settings, replicas := brokerSettings(), fmt.Sprint(t.workload.writers)
	maps.Copy(settings, map[string]string{"default.replication.factor": replicas, "offsets.topic.replication.factor": replicas, "min.insync.replicas": "2"})
	if t.brokers, err = t.jvm.StartCluster(ctx, dir, apachekafka.Quorum{Size: t.workload.writers}, brokerOptions(), settings); err != nil {
		return err
	}
	t.address = t.brokers[0].Address
	return work()
}

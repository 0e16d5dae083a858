//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/child"
)

// mirrorMakerTime is how long MirrorMaker is measured, unless it has copied everything sooner.
const mirrorMakerTime = 30 * time.Second

// backlog is a topic in Kafka that is to be copied.
type backlog struct {
	records     int64
	recordBytes float64
}

// importLoad fills a topic in Kafka. MirrorMaker and then the importer copy it, each to its own deployment.
func importLoad(ctx context.Context, t *trial) (err error) {
	kafka := &trial{
		kafkaBench: t.kafkaBench, setup: apacheDefault, address: t.apache.Address, brokers: []*apachekafka.Broker{t.apache},
		topic: t.topic, partitions: t.partitions,
	}
	if _, err := kafka.java(ctx, javaJob{Operation: opCreate}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, kafka.cleanUp(ctx)) }()
	// The producer fills batches of the default size, however many partitions there are.
	settings := map[string]string{"compression.type": "lz4", "linger.ms": "1000", "buffer.memory": "134217728"}
	sent, err := kafka.java(ctx, javaJob{Operation: opFill, Seconds: 12, Rate: 400_000, Settings: settings})
	if err != nil {
		return err
	}
	b := backlog{records: sent.Records + int64(t.partitions), recordBytes: sent.Bytes / float64(sent.Records)}
	t.report(figure{name: "topic, MB"}, sent.Bytes/1e6)

	var baseline float64
	peer := t.workload
	peer.run = func(ctx context.Context, other *trial) (err error) {
		baseline, err = b.mirror(ctx, other)
		return err
	}
	if err := (&trial{kafkaBench: t.kafkaBench, setup: t.setup, discard: true}).run(ctx, []workload{peer}); err != nil {
		return err
	}
	t.report(figure{name: "MirrorMaker, MB/s"}, baseline)
	return b.importTo(ctx, t, baseline)
}

// mirror returns the MB/s of MirrorMaker, with the producer settings of docs/guides/mirrormaker.md.
func (b backlog) mirror(ctx context.Context, t *trial) (float64, error) {
	settings := map[string]string{
		"clusters": "a,b", "a->b.enabled": "true", "a.bootstrap.servers": t.apache.Address, "b.bootstrap.servers": t.address,
		"topics": t.topic, "tasks.max": "2", "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
		"emit.heartbeats.enabled": "false", "emit.checkpoints.enabled": "false", "sync.topic.acls.enabled": "false",
		"a.consumer.isolation.level": "read_committed", "b.plugin.discovery": "service_load", "offset-syncs.topic.replication.factor": "1",
		"b.producer.compression.type": "zstd", "b.producer.batch.size": "500000", "b.producer.linger.ms": "20", "b.producer.max.request.size": "16000000",
	}
	file, err := apachekafka.WriteProperties(t.site.dir, settings)
	if err != nil {
		return 0, err
	}
	args := t.jvm.Command([]string{"-Xms256m", "-Xmx2g", "-XX:+UseG1GC"}, "org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "b")
	p, err := child.Launch("MirrorMaker", filepath.Join(t.site.dir, "mirrormaker.log"), exec.Command(args[0], args[1:]...))
	if err != nil {
		return 0, err
	}
	rate, err := b.copyRate(ctx, t, p, mirrorMakerTime)
	return rate, errors.Join(err, p.Kill())
}

func (b backlog) importTo(ctx context.Context, t *trial, baseline float64) error {
	args := []string{"topics", "import", t.topic}
	for side, address := range map[string]string{"from": t.apache.Address, "to": t.address} {
		file := filepath.Join(t.site.dir, side+".properties")
		if err := os.WriteFile(file, []byte("bootstrap.servers="+address), 0o600); err != nil {
			return err
		}
		args = append(args, "--"+side, file)
	}
	p, err := child.Launch("the importer", filepath.Join(t.site.dir, "importer.log"), t.site.command(ctx, args...))
	if err != nil {
		return err
	}
	rate, err := b.copyRate(ctx, t, p, t.timeout)
	peak := highWater(p.PID())
	if err := errors.Join(err, p.Kill()); err != nil {
		return err
	}
	t.report(figure{name: "importer, MB/s"}, rate)
	t.report(figure{name: "importer, ratio to MirrorMaker", floor: 1}, rate/baseline)
	t.report(figure{name: "importer, peak MiB", ceiling: 256}, float64(peak)/(1<<20))
	finish, err := runWatched(t.site.command(ctx, append(args, "--finish")...))
	if err != nil {
		return err
	}
	t.report(figure{name: "--finish, s"}, finish.wall)
	t.report(figure{name: "--finish, peak MiB", ceiling: 256}, float64(finish.peak)/(1<<20))
	return nil
}

// copyRate returns the MB/s since the target was last seen empty, which leaves out the copier's start.
func (b backlog) copyRate(ctx context.Context, t *trial, copier *child.Process, limit time.Duration) (float64, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(t.address))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	for start := time.Now(); child.Pause(ctx, 250*time.Millisecond); {
		if copier.Ended() {
			return 0, &child.EndedError{Process: copier}
		}
		polled := time.Now()
		copied, err := t.sumOfEnds(ctx, client)
		switch elapsed := time.Since(start); {
		case err != nil:
			return 0, err
		case copied == 0:
			start = polled
		case copied >= b.records || elapsed >= limit:
			return float64(copied) * b.recordBytes / 1e6 / elapsed.Seconds(), nil
		}
	}
	return 0, fmt.Errorf("%s: %w: %s", copier.Name, context.Cause(ctx), copier.Said())
}

// sumOfEnds repeats its request until every partition has responded.
func (t *trial) sumOfEnds(ctx context.Context, client *kgo.Client) (sum int64, err error) {
	topic := kmsg.ListOffsetsRequestTopic{Topic: t.topic}
	for p := range int32(t.partitions) {
		topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, Timestamp: -1, CurrentLeaderEpoch: -1})
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = append(req.Topics, topic)
	err = child.Poll(ctx, time.Minute, "list the ends of "+t.topic, func() (bool, error) {
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return false, err
		}
		sum = 0
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				return false, fmt.Errorf("partition %d has the error %d", p.Partition, p.ErrorCode)
			}
			sum += p.Offset
		}
		return true, nil
	})
	return sum, err
}

//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/harness/child"
)

const (
	deletedTopics     = 100
	deletedPartitions = 4
	unrelatedGroups   = 1000
)

func kafkaDeleteWithUp(ctx context.Context, d *deployment) error {
	_, address, err := kafkaWriter(ctx, func(ctx context.Context, flags ...string) (*server, error) {
		return d.serve(ctx, append([]string{"up", "--dir", d.writerDir(0)}, flags...)...)
	})
	if err != nil {
		return err
	}
	return d.topicDeletions(ctx, address, 1)
}

func kafkaDeleteWithWriters(ctx context.Context, d *durable) (err error) {
	const writers = 3
	if err := errors.Join(d.create(ctx), d.prepare(ctx, "mirror", "enable", "--yes", "--min-ack", "mirrored")); err != nil {
		return err
	}
	var address string
	for range writers {
		_, address, err = kafkaWriter(ctx, func(ctx context.Context, flags ...string) (*server, error) {
			return d.writer(ctx, append(flags, "--shards", "auto")...)
		})
		if err != nil {
			return err
		}
	}
	return d.topicDeletions(ctx, address, writers)
}

// topicDeletions deletes empty topics on idle writers, and then beside a producer and many groups.
func (d *deployment) topicDeletions(ctx context.Context, address string, writers int) error {
	producer, err := kafkaClient(address, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordDeliveryTimeout(time.Minute))
	if err != nil {
		return err
	}
	defer producer.Close()
	admin := kadm.NewClient(producer)
	if _, err := admin.CreateTopic(ctx, kafkaPartitions, 1, nil, kafkaTopic); err != nil {
		return err
	}
	if err := child.Poll(ctx, time.Minute, "every writer has a shard", func() (bool, error) {
		m, err := admin.Metadata(ctx)
		return len(m.Brokers) == writers, err
	}); err != nil {
		return err
	}
	if err := d.deleteEmptyTopics(ctx, admin, fmt.Sprintf("delete %d empty topics of %d partitions", deletedTopics, deletedPartitions)); err != nil {
		return err
	}
	groups := d.scaled(unrelatedGroups)
	if err := commitInGroups(ctx, admin, groups); err != nil {
		return err
	}
	producing, stop := context.WithCancel(ctx)
	var load errgroup.Group
	load.Go(func() error { return produceUntilDone(producing, producer) })
	err = d.deleteEmptyTopics(ctx, admin, fmt.Sprintf("  beside %d records/s and %d groups", kafkaRate, groups))
	stop()
	return errors.Join(err, load.Wait())
}

func (d *deployment) deleteEmptyTopics(ctx context.Context, admin *kadm.Client, work string) error {
	names := make([]string, deletedTopics)
	for i := range names {
		names[i] = fmt.Sprint("empty-", i)
	}
	created, err := admin.CreateTopics(ctx, deletedPartitions, 1, nil, names...)
	if err := cmp.Or(err, created.Error()); err != nil {
		return err
	}
	child.Pause(ctx, 3*time.Second) // until every writer knows the topics
	c, err := d.measure(nil, func() error {
		deleted, err := admin.DeleteTopics(ctx, names...)
		return cmp.Or(err, deleted.Error())
	})
	if err == nil {
		d.row(work, c.wall, "s", atMost(2), c)
	}
	return err
}

func commitInGroups(ctx context.Context, admin *kadm.Client, groups int) error {
	var offsets kadm.Offsets
	offsets.AddOffset(kafkaTopic, 0, 0, -1)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(32)
	for i := range groups {
		g.Go(func() error { return admin.CommitAllOffsets(ctx, fmt.Sprint("group-", i), offsets) })
	}
	return g.Wait()
}

// produceUntilDone sends kafkaRate records per second until ctx ends.
func produceUntilDone(ctx context.Context, producer *kgo.Client) error {
	const burstsPerSecond = 100
	tick := time.NewTicker(time.Second / burstsPerSecond)
	defer tick.Stop()
	results := kgo.AbortingFirstErrPromise(producer)
	for ; ctx.Err() == nil; <-tick.C {
		for range kafkaRate / burstsPerSecond {
			producer.Produce(context.WithoutCancel(ctx), kgo.SliceRecord(make([]byte, smallRow)), results.Promise())
		}
	}
	return results.Err()
}

//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

// kafkaHistory reads one settled partition, each time through a new writer with an empty disk.
func kafkaHistory(ctx context.Context, d *deployment) error {
	w, address, err := kafkaWriter(ctx, d.writer)
	if err != nil {
		return err
	}
	records := d.scaled(300_000)
	if err := d.createTopic(ctx, 1); err != nil {
		return err
	}
	err = produceOnce(ctx, address, textLines(records, kafkaRecord), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	if err := errors.Join(err, w.shutdown(), d.age(ctx)); err != nil {
		return err
	}
	stored, err := d.bareDownload(ctx)
	if err != nil {
		return err
	}
	cat, kafka, err := inTurns(5,
		func() (*cost, error) { return d.run(d.command(ctx, "cat", "topics/"+kafkaTopic+"/0")) },
		func() (*cost, error) {
			w, address, err := kafkaWriter(ctx, d.writer)
			if err != nil {
				return nil, err
			}
			c, err := d.measure(w, func() error { return consumeAll(ctx, address, records) })
			return c, errors.Join(err, w.shutdown())
		})
	if err != nil {
		return err
	}
	megabytes := float64(records*kafkaRecord) / 1e6
	d.row("cat of a settled partition", megabytes/cat.wall, "MB/s", target{}, cat)
	d.row("a Kafka consumer of it", megabytes/kafka.wall, "MB/s", target{}, kafka)
	d.row("  compared with cat", cat.wall/kafka.wall, "x", atLeast(0.7), nil)
	d.row("  downloaded", kafka.downloadedMB()/stored.downloadedMB(), "x stored", atMost(1.2), nil)
	return nil
}

func consumeAll(ctx context.Context, address string, records int) error {
	c, err := kafkaClient(address, kgo.ConsumeTopics(kafkaTopic))
	if err != nil {
		return err
	}
	defer c.Close()
	for next := int64(0); next < int64(records); {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			if r.Offset != next || len(r.Value) != kafkaRecord {
				return fmt.Errorf("got %d bytes at offset %d, want offset %d", len(r.Value), r.Offset, next)
			}
			next++
		}
	}
	return nil
}

// kafkaIdle compares an idle writer with and without groups that have read everything.
func kafkaIdle(ctx context.Context, d *deployment) (err error) {
	const groupSize = 10
	pg, err := pgserver.Open(ctx, pgserver.Options{Settings: map[string]string{"log_statement": "all", "log_parameter_max_length": "0"}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pg.Close()) }()
	d.catalog = pg.DSN()
	w, address, err := kafkaWriter(ctx, d.writer)
	if err != nil {
		return err
	}
	if err := d.createTopic(ctx, kafkaPartitions); err != nil {
		return err
	}
	if err := produceOnce(ctx, address, textLines(kafkaPartitions, kafkaRecord), kgo.RecordPartitioner(kgo.RoundRobinPartitioner())); err != nil {
		return err
	}
	idle := func() (c *cost, statements, fetches float64, _ error) {
		child.Pause(ctx, 16*time.Second) // until the partitions' ends are saved
		count := func() (float64, float64, error) {
			statements, err := pg.Statements()
			fetches, metricErr := d.metric(ctx, w, "strandline_kafka_requests_total", `request="Fetch"`)
			return float64(statements), fetches, cmp.Or(err, metricErr)
		}
		statementsBefore, fetchesBefore, beforeErr := count()
		c, _ = d.measure(w, func() error { child.Pause(ctx, time.Duration(d.scaled(10))*time.Second); return nil })
		c.steady = true
		statements, fetches, err := count()
		return c, statements - statementsBefore, fetches - fetchesBefore, cmp.Or(beforeErr, err)
	}
	groups := d.scaled(100)
	before, err := pg.Statements()
	if err != nil {
		return err
	}
	traffic, began := d.proxy.Traffic(), time.Now()
	stop, err := idleGroups(ctx, address, groups, groupSize)
	if err != nil {
		return err
	}
	defer stop()
	joining := &cost{used: used{wall: time.Since(began).Seconds()}, Traffic: d.proxy.Traffic().Sub(traffic)}
	after, err := pg.Statements()
	if err != nil {
		return err
	}
	d.row("consumers join, read and commit, once", joining.wall, "s", target{}, joining)
	d.row("  catalog statements per consumer", float64(after-before)/float64(groups*groupSize), "SQL", target{}, nil)
	with, statements, fetches, err := idle()
	if stop(); err != nil {
		return err
	}
	without, background, _, err := idle()
	if err != nil {
		return err
	}
	requests := func(c *cost) float64 { return float64(c.Reads + c.Writes + c.Lists) }
	d.row("an idle writer without consumers", requests(without), "requests", target{}, without)
	d.row("  catalog statements", background, "SQL", target{}, nil)
	d.row(fmt.Sprintf("with %d idle consumers in %d groups", groups*groupSize, groups), requests(with), "requests", atMost(requests(without)), with)
	d.row("  fetches", fetches, "requests", target{}, nil)
	d.row("  further statements per fetch", (statements-background)/fetches, "SQL", below(0.01), nil)
	return nil
}

// idleGroups returns once each group has read one record per partition, and has committed that.
// Fetches wait for 500 ms, as those of Java and librdkafka do.
func idleGroups(ctx context.Context, address string, groups, size int) (stop func(), err error) {
	var members sync.WaitGroup
	var consumed atomic.Int64
	ctx, cancel := context.WithCancel(ctx)
	stop = func() { cancel(); members.Wait() }
	for i := 0; i < groups*size && err == nil; i++ {
		var c *kgo.Client
		if c, err = kafkaClient(address, kgo.ConsumeTopics(kafkaTopic), kgo.ConsumerGroup(fmt.Sprint("group", i/size)), kgo.FetchMaxWait(500*time.Millisecond)); err == nil {
			members.Go(func() {
				defer c.Close()
				for ctx.Err() == nil {
					n := c.PollFetches(ctx).NumRecords()
					for ctx.Err() == nil && c.CommitUncommittedOffsets(ctx) != nil {
						child.Pause(ctx, time.Second)
					}
					consumed.Add(int64(n))
				}
			})
		}
	}
	if err == nil {
		err = child.Poll(ctx, 5*time.Minute, "the groups read the topic and commit", func() (bool, error) {
			if got, want := consumed.Load(), int64(groups*kafkaPartitions); got < want {
				return false, fmt.Errorf("they have %d of %d records", got, want)
			}
			return true, nil
		})
	}
	if err != nil {
		stop()
	}
	return stop, err
}

//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kgo"
)

// cleanedRead reads a million small zstd records with random keys, and again once cleaning has removed
// the 37% of them that were replaced. That is how Kafka Streams restores its state.
func cleanedRead(ctx context.Context, t *trial) error {
	records := t.scaled(1_000_000)
	keys, err := t.fillChangelog(ctx, records)
	if err != nil {
		return err
	}
	before, err := t.cpuToRead(ctx, records)
	if err != nil {
		return err
	}
	dir := t.site.writerDir(0)
	err = errors.Join(
		t.stopServers(),
		t.site.prepare(ctx, "topics", "alter", t.topic, "--dir", dir, "--set", "cleanup.policy=compact", "--yes"),
		t.site.prepare(ctx, "auditor", "--dir", dir, "--once", "--settle-age", "0s", "--linger", "1ms"),
		t.startUp(ctx, dir),
	)
	if err != nil {
		return err
	}
	after, err := t.cpuToRead(ctx, keys)
	if err != nil {
		return err
	}
	t.report(figure{name: "CPU s to read before cleaning"}, before)
	t.report(figure{name: "CPU s to read after cleaning"}, after)
	t.report(figure{name: "after / before", ceiling: 3}, after/before)
	return nil
}

// fillChangelog returns the number of distinct keys.
func (t *trial) fillChangelog(ctx context.Context, records int) (int, error) {
	producer, err := t.goClient(kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	if err != nil {
		return 0, err
	}
	defer producer.Close()
	first, keys := kgo.AbortingFirstErrPromise(producer), map[int]bool{}
	for i := range records {
		key := rand.IntN(records)
		keys[key] = true
		value := fmt.Appendf(nil, `{"n":%d,"user":%d,"status":"active","region":"eu-west-1"}`, i, rand.IntN(100_000))
		producer.Produce(ctx, &kgo.Record{Key: fmt.Append(nil, "key-", key), Value: value}, first.Promise())
	}
	return len(keys), errors.Join(producer.Flush(ctx), first.Err(), t.server.client.Flush(ctx))
}

// cpuToRead returns the median of the rounds.
func (t *trial) cpuToRead(ctx context.Context, records int) (float64, error) {
	var seconds []float64
	for range t.rounds {
		used, err := t.spend(ctx, func() error {
			_, err := t.replay(ctx, []int64{int64(records)}, 1)
			return err
		})
		if err != nil {
			return 0, err
		}
		seconds = append(seconds, used.cpu)
	}
	return median(seconds), nil
}

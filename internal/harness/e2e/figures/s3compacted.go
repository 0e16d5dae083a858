//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/segment"
)

const compactedKeyBytes = 10

// changelog is a compacted topic with its writer.
type changelog struct {
	*deployment
	leader  *server
	address string
	// What the runs of audit have reported.
	rewritten int64
	removed   int
}

func (d *deployment) newChangelog(ctx context.Context, partitions int) (*changelog, error) {
	w, address, err := kafkaWriter(ctx, d.writer)
	if err == nil {
		err = d.prepare(ctx, "topics", "create", kafkaTopic, "--partitions", fmt.Sprint(partitions), "--set", "cleanup.policy=compact")
	}
	return &changelog{deployment: d, leader: w, address: address}, err
}

// update publishes n incompressible values.
func (l *changelog) update(ctx context.Context, n, size int, key func(i int) int) error {
	c, err := kafkaClient(l.address, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return err
	}
	defer c.Close()
	first := kgo.AbortingFirstErrPromise(c)
	for i := range n {
		c.Produce(ctx, &kgo.Record{Key: fmt.Appendf(nil, "%0*d", compactedKeyBytes, key(i)), Value: randomBytes(size)}, first.Promise())
	}
	return errors.Join(c.Flush(ctx), first.Err(), l.leader.client.Flush(ctx))
}

// audit measures one run of an auditor that settles at once and has a read grace of a second.
func (l *changelog) audit(ctx context.Context, flags ...string) (*cost, error) {
	var out bytes.Buffer
	cmd := l.command(ctx, append([]string{"auditor", "--once", "--json", "--settle-age", "0s", "--auditor-read-grace", "1s", "--memory-limit", "512MiB"}, flags...)...)
	cmd.Stdout = &out
	c, err := l.run(cmd)
	var did auditor.Summary
	if err == nil {
		err = json.Unmarshal(out.Bytes(), &did)
	}
	for _, duty := range did.Duties {
		l.rewritten, l.removed = l.rewritten+duty.Through+duty.ServerSide, l.removed+duty.Outcomes["rows removed"]
	}
	return c, err
}

// cleanAlone settles, and then measures the cleaning.
func (l *changelog) cleanAlone(ctx context.Context) (*cost, error) {
	if _, err := l.audit(ctx, "--duty", "settle"); err != nil {
		return nil, err
	}
	return l.audit(ctx, "--duty", "clean")
}

func (l *changelog) storedBytes(ctx context.Context) (int64, error) {
	return l.bucketBytes(ctx, func(family string) bool { return family == segment.ObjPrefix || family == segment.PackPrefix })
}

// compactedUpdates appends ten values per key, at random, with an auditor's run after each 25th of them.
func compactedUpdates(ctx context.Context, d *deployment) error {
	const rounds, valueBytes = 25, 1000 - compactedKeyBytes
	l, err := d.newChangelog(ctx, 1)
	if err != nil {
		return err
	}
	keys, seen := d.scaled(100_000), map[int]bool{}
	each, total, worst := keys*10/rounds, &cost{}, 0.0
	for range rounds {
		err := l.update(ctx, each, valueBytes, func(int) int {
			key := rand.IntN(keys)
			seen[key] = true
			return key
		})
		if err != nil {
			return err
		}
		c, err := l.audit(ctx, "--linger", "2s")
		stored, listErr := l.storedBytes(ctx)
		if err := errors.Join(err, listErr); err != nil {
			return err
		}
		worst, total.peak = max(worst, float64(stored)/float64(len(seen)*1000)), max(total.peak, c.peak)
		total.Reads, total.Writes, total.Lists = total.Reads+c.Reads, total.Writes+c.Writes, total.Lists+c.Lists
		total.DownloadedBytes, total.UploadedBytes = total.DownloadedBytes+c.DownloadedBytes, total.UploadedBytes+c.UploadedBytes
	}
	d.row(fmt.Sprintf("%d MB over %d keys, most stored", rounds*each/1000, keys), worst, "x live", atMost(2.5), total)
	d.row("  rewritten, with settling and copies", float64(l.rewritten)/float64(rounds*each*1000), "x appended", atMost(3), nil)
	return l.restore(ctx, len(seen), rounds*each)
}

// restore cleans the rest, and consumes the partition through a writer with an empty disk.
func (l *changelog) restore(ctx context.Context, keys, end int) error {
	if err := errors.Join(l.prepare(ctx, "topics", "alter", kafkaTopic, "--set", "max.compaction.lag.ms=1"), l.leader.shutdown(), l.age(ctx)); err != nil {
		return err
	}
	stored, listErr := l.storedBytes(ctx)
	w, address, err := kafkaWriter(ctx, l.writer)
	if err := errors.Join(err, listErr); err != nil {
		return err
	}
	c, err := l.measure(w, func() error {
		consumer, err := kafkaClient(address, kgo.ConsumeTopics(kafkaTopic))
		if err != nil {
			return err
		}
		defer consumer.Close()
		got := 0
		for next := 0; next < end && err == nil; {
			fetches := consumer.PollFetches(ctx)
			fetches.EachRecord(func(r *kgo.Record) { got, next = got+1, int(r.Offset)+1 })
			err = fetches.Err()
		}
		if err == nil && got != keys {
			return fmt.Errorf("the cleaned partition has %d records for %d keys", got, keys)
		}
		return err
	})
	if err == nil {
		l.row("  downloaded by a restore", float64(c.DownloadedBytes)/float64(stored), "x stored", atMost(1.3), c)
	}
	return err
}

// compactedKeys writes every key once, and then every tenth again.
func compactedKeys(ctx context.Context, d *deployment) error {
	l, err := d.newChangelog(ctx, 1)
	if err != nil {
		return err
	}
	keys := d.scaled(10_000_000)
	if err := errors.Join(l.update(ctx, keys, 8, func(i int) int { return i }), l.update(ctx, keys/10, 8, func(i int) int { return i * 10 })); err != nil {
		return err
	}
	c, err := l.cleanAlone(ctx)
	if err != nil {
		return err
	}
	d.row(fmt.Sprintf("cleaning %d distinct keys", keys), c.peakMiB(), "MiB", below(512), c)
	d.row("  auditor CPU", c.cpu, "CPU s", target{}, nil)
	return l.restore(ctx, keys, keys+keys/10)
}

// compactedPartitions measures the second cleaning, because the first also writes the journal.
func compactedPartitions(ctx context.Context, d *deployment) error {
	const keysEach, values, requestsPerShard = 20, 5, 15
	partitions := d.scaled(1000)
	l, err := d.newChangelog(ctx, partitions)
	keys := partitions * keysEach
	var c *cost
	for round := 0; round < 2 && err == nil; round++ {
		if err = l.update(ctx, keys*values, 100, func(i int) int { return i % keys }); err == nil {
			c, err = l.cleanAlone(ctx)
		}
	}
	if err != nil {
		return err
	} else if want := keys * (2*values - 1); l.removed != want {
		return fmt.Errorf("%d records were removed, want %d", l.removed, want)
	}
	requests := func(c *cost) float64 { return float64(c.Reads + c.Writes + c.Lists) }
	d.row(fmt.Sprintf("cleaning %d small partitions on %d shards", partitions, d.shards), requests(c), "requests", atMost(float64(requestsPerShard*d.shards)), c)

	err = errors.Join(d.prepare(ctx, "topics", "alter", kafkaTopic, "--set", "cleanup.policy=delete"), l.update(ctx, keys*values, 100, func(i int) int { return i % keys }))
	with, withErr := l.cleanAlone(ctx)
	without, withoutErr := l.audit(ctx, "--duty", "teardown") // which has nothing to do
	if err = errors.Join(err, withErr, withoutErr); err == nil {
		d.row("  not compacted: beyond an auditor's start", requests(with)-requests(without), "requests", atMost(0), with)
	}
	return err
}

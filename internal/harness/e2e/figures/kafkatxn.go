//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/harness/faultproxy"
)

func transactionWorkloads() []workload {
	mirrored := []setup{mirroredS3}
	all := []workload{
		{name: "txn-commit", partitions: 100, setups: mirrored, run: commitLatency},
		{name: "txn-throughput", partitions: 16, setups: mirrored, run: commitThroughput},
		{name: "txn-visible", partitions: 1, setups: mirrored, run: commitToReceive}, // last of its group: it replaces the server
		{name: "txn-requests", partitions: 16, setups: mirrored, run: commitRequests, long: true},
	}
	for i, w := range all {
		all[i].run = func(ctx context.Context, t *trial) error {
			if err := t.syncTransactionLog(ctx); err != nil {
				return err
			}
			return w.run(ctx, t)
		}
	}
	return all
}

// syncTransactionLog makes Kafka's commits as durable as its records. The warm-up has created the log.
func (t *trial) syncTransactionLog(ctx context.Context) error {
	if t.setup.ours() || t.discard {
		return nil
	}
	messages := "1"
	if t.setup == apacheDefault {
		messages = "9223372036854775807"
	}
	_, err := t.java(ctx, javaJob{Operation: opConfigure, Topic: "__transaction_state", Settings: map[string]string{"flush.messages": messages}})
	return err
}

func (t *trial) transactional() map[string]string {
	return map[string]string{"transactional.id": t.topic}
}

func commitLatency(ctx context.Context, t *trial) error {
	var p50 []float64
	for _, t.partitions = range []int{1, t.partitions} {
		r, err := t.java(ctx, javaJob{Operation: opCommit, Seconds: 2, Settings: t.transactional()})
		if err != nil {
			return err
		}
		p50 = append(p50, median(r.Samples))
		name := fmt.Sprintf("%d-partition transaction: ", t.partitions)
		t.note(figure{name: name + "commit, p50, ms", ratios: targets{mirroredS3: atMost(2)}}, median(r.Samples))
		t.note(figure{name: name + "commit, p99, ms"}, p99(r.Samples))
		t.note(figure{name: name + "begin to end, mean, ms"}, r.Seconds*1000/float64(len(r.Samples)))
	}
	t.note(figure{name: "commit of 100 partitions / of 1", ceiling: 1.5}, p50[1]/p50[0])
	return nil
}

func commitThroughput(ctx context.Context, t *trial) error {
	plain, _, plainErr := t.metered(ctx, javaJob{Operation: opFill, Seconds: 2.5})
	r, _, err := t.metered(ctx, javaJob{Operation: opFill, Seconds: 2.5, CommitSeconds: 0.1, Settings: t.transactional()})
	if err = errors.Join(plainErr, err); err == nil {
		t.note(figure{name: "no transactions: MB/s"}, plain.rate())
		t.note(figure{name: "a commit every 100 ms: MB/s"}, r.rate())
		t.note(figure{name: "throughput with commits / without", floor: 0.85}, r.rate()/plain.rate())
	}
	return err
}

func commitToReceive(ctx context.Context, t *trial) (err error) {
	if t.setup.ours() {
		if err := t.server.shutdown(); err != nil {
			return err
		}
		for _, shards := range []string{"0-1", "2-3"} {
			t.server, t.address, err = kafkaWriter(ctx, func(ctx context.Context, flags ...string) (*server, error) {
				return t.site.writer(ctx, append(flags, "--shards", shards)...)
			})
			if err != nil {
				return err
			}
		}
	}
	job := javaJob{Operation: opEchoCommit, Seconds: 2.5, Remote: t.setup.ours(), Settings: map[string]string{"isolation.level": "read_committed"}}
	plain, plainErr := t.java(ctx, javaJob{Operation: opEcho, Seconds: 1, Settings: job.Settings})
	r, err := t.java(ctx, job)
	if err = errors.Join(plainErr, err); err == nil {
		t.note(figure{name: "plain send to receive: p50, ms"}, median(plain.Samples))
		t.note(figure{name: "commit to receive: p50, ms"}, median(r.Samples))
		t.note(figure{name: "commit to receive: p99, ms"}, p99(r.Samples))
		t.note(figure{name: "commit to receive, more than plain: p50, ms", ceiling: 50}, median(r.Samples)-median(plain.Samples))
	}
	return err
}

// commitRequests counts bucket requests at two commit rates. Then it slows the bucket, to expose a commit that waits for it.
func commitRequests(ctx context.Context, t *trial) error {
	const bucketDelay = time.Second
	var requests []float64
	for i, load := range []struct{ seconds, rate float64 }{{5, 4}, {20, 4}, {20, 40}} {
		before := t.site.proxy.Traffic()
		r, err := t.java(ctx, javaJob{Operation: opCommit, Seconds: load.seconds, CommitSeconds: 1 / load.rate, Settings: t.transactional()})
		if err != nil {
			return err
		}
		if c := t.site.proxy.Traffic().Sub(before); i > 0 { // the first has the uploads that precede mirroring
			requests = append(requests, float64(c.Reads+c.Writes+c.Lists))
			t.note(figure{name: fmt.Sprintf("%g commits per second: commits", load.rate)}, float64(len(r.Samples)))
			t.note(figure{name: fmt.Sprintf("%g commits per second: bucket requests", load.rate)}, requests[i-1])
			t.note(figure{name: fmt.Sprintf("%g commits per second: PUTs among them", load.rate)}, float64(c.Writes))
		}
	}
	t.note(figure{name: "bucket requests at 40 commits per second / at 4", ceiling: 1}, requests[1]/max(1, requests[0]))
	t.site.proxy.SetProfile(faultproxy.Profile{ReadDelay: bucketDelay, WriteDelay: bucketDelay})
	defer t.site.proxy.SetProfile(t.profile)
	r, err := t.java(ctx, javaJob{Operation: opCommit, Seconds: 10, Settings: t.transactional()})
	if err == nil {
		t.note(figure{name: "slowest commit while bucket requests take 1 s: ms", ceiling: float64(bucketDelay.Milliseconds() / 2)}, slices.Max(r.Samples))
	}
	return err
}

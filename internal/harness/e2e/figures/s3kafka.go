//go:build unix

package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
)

//go:embed kafkaproducer.py
var librdkafkaProducer string

const (
	kafkaTopic      = "bench"
	kafkaPartitions = 16
	kafkaRecord     = 1 << 10
	kafkaRate       = 2000
	// kafkaInFlight is the most batches that an idempotent producer may have in flight.
	kafkaInFlight = 5
	// kafkaBatch is how many records fit in franz-go's default batch of 1 MB.
	kafkaBatch = 967
)

// kafkaWriter uses start to run a writer with a listener, and returns that listener's address.
func kafkaWriter(ctx context.Context, start func(context.Context, ...string) (*server, error)) (*server, string, error) {
	address, err := child.ReserveAddress()
	if err != nil {
		return nil, "", err
	}
	w, err := start(ctx, "--kafka", address.String())
	return w, address.String(), err
}

func (d *deployment) createTopic(ctx context.Context, partitions int) error {
	return d.prepare(ctx, "topics", "create", kafkaTopic, "--partitions", fmt.Sprint(partitions))
}

func kafkaClient(address string, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.DefaultProduceTopic(kafkaTopic), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// librdkafka produces for some seconds, alongside other loops, and returns the latencies in milliseconds.
func (d *deployment) librdkafka(ctx context.Context, w *server, config map[string]string, seconds int, others ...*paced) (millis []float64, c *cost, err error) {
	millis, err = d.runLibrdkafka(ctx, config, kafkaTopic, kafkaPartitions, seconds, func(wait func() error) (err error) {
		c, err = d.measure(w, func() error { return errors.Join(runPaced(ctx, others...), wait()) })
		c.steady = true
		return err
	})
	return millis, c, err
}

// runLibrdkafka calls during after the warm-up, which must call wait.
func (d *deployment) runLibrdkafka(ctx context.Context, config map[string]string, topic string, partitions, seconds int, during func(wait func() error) error) (millis []float64, _ error) {
	job, err := json.Marshal(struct {
		Config     map[string]string `json:"config"`
		Topic      string            `json:"topic"`
		Partitions int               `json:"partitions"`
		Records    int               `json:"records"`
		Rate       int               `json:"rate"`
		Bytes      int               `json:"bytes"`
	}{config, topic, partitions, d.scaled(seconds * kafkaRate), kafkaRate, smallRow})
	if err != nil {
		return nil, err
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "python3", "-c", librdkafkaProducer, string(job))
	cmd.Env, cmd.Stderr = d.env(), &stderr
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		out := bufio.NewReader(stdout)
		if _, err = out.ReadString('\n'); err == nil {
			err = during(func() error { return json.NewDecoder(out).Decode(&millis) })
		}
		err = cmp.Or(cmd.Wait(), err)
	}
	if err != nil {
		return nil, fmt.Errorf("run librdkafka (the python3 on PATH needs the confluent-kafka package): %w: %.1000s", err, stderr.String())
	}
	return millis, nil
}

func kafkaAcks(ctx context.Context, d *deployment) error {
	w, address, err := kafkaWriter(ctx, d.writer)
	if err != nil {
		return err
	}
	if err := d.createTopic(ctx, kafkaPartitions); err != nil {
		return err
	}
	millis, c, err := d.librdkafka(ctx, w, map[string]string{"bootstrap.servers": address}, 15)
	if err != nil {
		return err
	}
	d.row("librdkafka, 2,000/s on 16 partitions, p99", p99(millis)/1000, "s", below(0.5), c)
	d.row("  p50", median(millis)/1000, "s", target{}, nil)
	return nil
}

// kafkaMirroredAcks sends native appends during the load, so that both see the same machine.
// By default librdkafka holds each batch back for 5 ms, so it is also measured without that.
func kafkaMirroredAcks(ctx context.Context, d *durable) error {
	const seconds = 10
	w, address, err := kafkaWriter(ctx, d.mirroredWriter)
	if err != nil {
		return err
	}
	if err := d.createTopic(ctx, kafkaPartitions); err != nil {
		return err
	}
	alone := d.appends(ctx, w, client.AckMirrored, batch{1, smallRow}, scattered(d.scaled(seconds*kafkaRate), kafkaRate))
	c, err := d.measure(w, func() error { return runPaced(ctx, alone) })
	if err != nil {
		return err
	}
	c.steady = true
	d.row("native mirrored appends, 2,000/s, p99", p99(alone.millis), "ms", target{}, c)
	d.row("  p50", median(alone.millis), "ms", target{}, nil)
	config, work, limit := map[string]string{"bootstrap.servers": address}, "librdkafka, mirrored, 2,000/s, p99", atMost(2)
	for range 2 {
		native := d.appends(ctx, w, client.AckMirrored, batch{1, smallRow}, scattered(d.scaled(seconds*probeRate), probeRate))
		millis, c, err := d.librdkafka(ctx, w, config, seconds, native)
		if err != nil {
			return err
		}
		d.row(work, p99(millis), "ms", target{}, c)
		d.row("  p50", median(millis), "ms", target{}, nil)
		d.row("  native mirrored appends meanwhile, p99", p99(native.millis), "ms", target{}, nil)
		d.row("  their p50", median(native.millis), "ms", target{}, nil)
		d.row("  p99 compared with theirs", p99(millis)/p99(native.millis), "x", limit, nil)
		d.row("  p99 compared with 2,000/s native appends", p99(millis)/p99(alone.millis), "x", limit, nil)
		config["linger.ms"], work, limit = "0", "the same with linger.ms=0, p99", target{}
	}
	return nil
}

// produceOnce uses a new producer.
func produceOnce(ctx context.Context, address string, data []byte, options ...kgo.Opt) error {
	c, err := kafkaClient(address, options...)
	if err != nil {
		return err
	}
	defer c.Close()
	return produce(ctx, c, data)
}

func produce(ctx context.Context, c *kgo.Client, data []byte) error {
	first := kgo.AbortingFirstErrPromise(c)
	for value := range slices.Chunk(data, kafkaRecord) {
		c.Produce(ctx, &kgo.Record{Value: value}, first.Promise())
	}
	return errors.Join(c.Flush(ctx), first.Err())
}

// inTurns measures two jobs alternately, and returns the round with the median ratio of their times.
func inTurns(rounds int, a, b func() (*cost, error)) (_, _ *cost, err error) {
	costs := make([][2]*cost, rounds)
	for i := range costs {
		for _, side := range []int{i % 2, 1 - i%2} {
			if costs[i][side], err = []func() (*cost, error){a, b}[side](); err != nil {
				return nil, nil, err
			}
		}
	}
	slices.SortFunc(costs, func(x, y [2]*cost) int { return cmp.Compare(x[0].wall/x[1].wall, y[0].wall/y[1].wall) })
	return costs[rounds/2][0], costs[rounds/2][1], nil
}

// kafkaBulk compares each level with its native equivalent, until all rows are in the bucket.
// Both sides keep their connections, and have batches of the same size in flight.
func kafkaBulk(ctx context.Context, d *deployment) error {
	w, address, err := kafkaWriter(ctx, d.writer)
	if err != nil {
		return err
	}
	if err := d.createTopic(ctx, 1); err != nil {
		return err
	}
	for _, level := range []struct {
		acks      string
		native    client.Ack
		megabytes int
		options   []kgo.Opt
	}{
		{"all", client.AckShared, 30, nil},
		{"1", client.AckLocal, 100, []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(kafkaInFlight)}},
	} {
		producer, err := kafkaClient(address, level.options...)
		if err != nil {
			return err
		}
		// The native client would send rows with a newline in base64.
		data := bytes.ReplaceAll(randomBytes(d.scaled(level.megabytes)<<20), []byte{'\n'}, []byte{' '})
		flushed := func(send func() error) func() (*cost, error) {
			return func() (*cost, error) {
				return d.measure(w, func() error { return errors.Join(send(), w.client.Flush(ctx)) })
			}
		}
		native, kafka, err := inTurns(5,
			flushed(func() error {
				return w.appendBatches(ctx, data, batch{kafkaBatch, kafkaRecord}, level.native, kafkaInFlight)
			}),
			flushed(func() error { return produce(ctx, producer, data) }))
		if producer.Close(); err != nil {
			return err
		}
		d.row("native batches of 1 KiB rows, ack="+string(level.native), float64(len(data))/1e6/native.wall, "MB/s", target{}, native)
		d.row("Kafka batches, acks="+level.acks, float64(len(data))/1e6/kafka.wall, "MB/s", target{}, kafka)
		d.row("  compared with the native ones", native.wall/kafka.wall, "x", atLeast(0.8), nil)
	}
	return nil
}

// kafkaNative compares one-row HTTP appends on writers with and without a listener.
func kafkaNative(ctx context.Context, d *deployment) error {
	listening, _, err := kafkaWriter(ctx, d.writer)
	if err != nil {
		return err
	}
	const clients = 16
	each, body := d.scaled(500), textRows(1)
	appends := func(d *deployment, w *server) func() (*cost, error) {
		return func() (*cost, error) {
			var g errgroup.Group
			return d.measure(w, func() error {
				for range clients {
					g.Go(func() (err error) {
						for i := 0; i < each && err == nil; i++ {
							_, err = d.request(ctx, http.MethodPost, w.url+"/v1/streams/native/rows", body)
						}
						return err
					})
				}
				return g.Wait()
			})
		}
	}
	return d.deploy(ctx, d.shards, func(ctx context.Context, other *deployment) error {
		plain, err := other.writer(ctx)
		if err != nil {
			return err
		}
		without, with, err := inTurns(15, appends(other, plain), appends(d, listening))
		if err != nil {
			return err
		}
		d.row("native one-row appends without --kafka", float64(clients*each)/without.wall, "rows/s", target{}, without)
		d.row("  with it; equal rates vary by about 5%", without.wall/with.wall, "x", atLeast(0.95), nil)
		return nil
	})
}

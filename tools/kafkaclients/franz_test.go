package kafkaclients

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

type franz struct{}

func (franz) open(j job, options ...kgo.Opt) (*kgo.Client, error) {
	if j.CA != "" {
		config, err := j.tls()
		if err != nil {
			return nil, err
		}
		dial := kgo.DialTLSConfig(config)
		if j.From != "" {
			dial = kgo.Dialer((&tls.Dialer{NetDialer: &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(j.From)}}, Config: config}).DialContext)
		}
		options = append(options, dial)
	}
	if j.Password != "" {
		options = append(options, kgo.SASL(franzMechanism(j.withDefaults())))
	}
	return kgo.NewClient(append(options, kgo.SeedBrokers(j.Address))...)
}

func franzMechanism(e endpoint) sasl.Mechanism {
	switch e.Mechanism {
	case scram256:
		return scram.Auth{User: e.User, Pass: e.Password}.AsSha256Mechanism()
	case scram512:
		return scram.Auth{User: e.User, Pass: e.Password}.AsSha512Mechanism()
	case oauthBearer:
		return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			token, err := e.accessToken()
			return oauth.Auth{Token: token}, err
		})
	default:
		return plain.Auth{User: e.User, Pass: e.Password}.AsMechanism()
	}
}

// produce is always idempotent, which is the default.
func (f franz) produce(ctx context.Context, j job) error {
	var options []kgo.Opt
	codecs := map[feature]kgo.CompressionCodec{gzip: kgo.GzipCompression(), snappy: kgo.SnappyCompression(), lz4: kgo.Lz4Compression(), zstd: kgo.ZstdCompression()}
	if j.Codec != "" {
		options = append(options, kgo.ProducerBatchCompression(codecs[j.Codec]))
	}
	if j.Rack != "" {
		options = append(options, kgo.ClientID(j.ClientID), kgo.Rack(j.Rack), kgo.RackAwarePartitioning())
	}
	if j.AutoCreate {
		options = append(options, kgo.AllowAutoTopicCreation())
	}
	if j.TransactionalID != "" {
		options = append(options, kgo.TransactionalID(j.TransactionalID))
	}
	if j.Ending == staysOpen {
		options = append(options, kgo.TransactionTimeout(5*patience))
	}
	c, err := f.open(j, options...)
	if err != nil {
		return err
	}
	closeClient := sync.OnceFunc(c.Close)
	defer closeClient()
	// A batch that was sent ignores ctx, and would be retried forever if the cluster is gone.
	defer context.AfterFunc(ctx, closeClient)()
	if err := c.Ping(ctx); err != nil { // Produce would retry a failed authentication forever
		return err
	}
	if j.TransactionalID != "" {
		if err := c.BeginTransaction(); err != nil {
			return err
		}
	}
	var records []*kgo.Record
	for _, r := range j.Records {
		out := &kgo.Record{Topic: j.Topic, Key: r.Key, Value: r.Value, Timestamp: r.time()}
		for _, h := range r.Headers {
			out.Headers = append(out.Headers, kgo.RecordHeader(h))
		}
		records = append(records, out)
	}
	if err := c.ProduceSync(ctx, records...).FirstErr(); err != nil || j.TransactionalID == "" || j.Ending == staysOpen {
		return err
	}
	if j.Ending == fenced {
		if err := f.produce(ctx, j.successor()); err != nil {
			return err
		}
	}
	return c.EndTransaction(ctx, j.Ending != aborts)
}

func (f franz) stream(ctx context.Context, j job, lines io.Reader) error {
	c, err := f.open(j, kgo.DefaultProduceTopic(j.Topic))
	if err != nil {
		return err
	}
	defer c.Close()
	results, scanner := kgo.AbortingFirstErrPromise(c), bufio.NewScanner(lines)
	for scanner.Scan() {
		key, value, _ := strings.Cut(scanner.Text(), "\t")
		c.Produce(ctx, kgo.KeyStringRecord(key, value), results.Promise())
	}
	return errors.Join(scanner.Err(), results.Err())
}

func (f franz) consume(ctx context.Context, j job, report func(record)) error {
	start := kgo.NewOffset().At(j.Offset)
	if j.Since != 0 {
		start = kgo.NewOffset().AfterMilli(j.Since)
	}
	options := []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{j.Topic: {0: start}})}
	if j.Group != "" {
		options = []kgo.Opt{kgo.ConsumerGroup(j.Group), kgo.ConsumeTopics(j.Topic)}
	}
	if j.ReadCommitted {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	c, err := f.open(j, options...)
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			report(fromFranz(r))
		}
	}
}

func fromFranz(r *kgo.Record) record {
	out := record{Partition: r.Partition, Offset: r.Offset, Millis: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, header(h))
	}
	return out
}

func (f franz) topicID(t *testing.T, j job) uuid {
	c, err := f.open(j)
	must(t, err)
	defer c.Close()
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &j.Topic}}}).RequestWith(deadline(t), c)
	must(t, err)
	return resp.Topics[0].TopicID
}

// committed returns the stable offset of the job's group in partition 0.
func (f franz) committed(t *testing.T, j job) int64 {
	t.Helper()
	c, err := f.open(j)
	must(t, err)
	defer c.Close()
	req := &kmsg.OffsetFetchRequest{Group: j.Group, RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: j.Topic, Partitions: []int32{0}}}}
	resp, err := req.RequestWith(deadline(t), c)
	must(t, err)
	must(t, kerr.ErrorForCode(resp.ErrorCode))
	must(t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	return resp.Topics[0].Partitions[0].Offset
}

func (f franz) createTopic(ctx context.Context, j job) error {
	c, err := f.open(j)
	if err != nil {
		return err
	}
	defer c.Close()
	topic := kmsg.CreateTopicsRequestTopic{Topic: j.Topic, NumPartitions: 1, ReplicationFactor: 1}
	for name, value := range j.Configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	if message := resp.Topics[0].ErrorMessage; message != nil {
		return fmt.Errorf("%w: %s", err, *message)
	}
	return err
}

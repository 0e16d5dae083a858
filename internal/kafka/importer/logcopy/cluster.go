package logcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

const (
	latest, earliest = kafkaclient.Latest, kafkaclient.Earliest
	readCommitted    = kafkaclient.ReadCommitted
	timeoutMillis    = 20_000
)

var noID [16]byte

// cluster makes the requests that only read.
type cluster struct {
	name    string // "source" or "target"
	ctx     context.Context
	client  *kgo.Client
	routes  *batcher[struct{}, route]
	offsets *batcher[int64, int64]
	// Separate queues keep a long backlog from delaying new records and comparisons.
	backlog, tail, checks *batcher[fetchQuery, chunk]
	// alone serves starved partitions in turn, one per request. It has its own connections, because a
	// broker handles the requests of a connection one at a time.
	alone       *batcher[fetchQuery, chunk]
	aloneClient *kgo.Client
}

func openCluster(ctx context.Context, name string, opts []kgo.Opt, running *sync.WaitGroup, memory *budget) (*cluster, error) {
	// Sessions retry, so that failures appear in the progress.
	own := []kgo.Opt{kgo.WithContext(ctx), kgo.RequestRetries(1), kgo.RequestTimeoutOverhead(timeoutMillis * time.Millisecond)}
	client, err := kgo.NewClient(slices.Concat(opts, own)...)
	if err != nil {
		return nil, fmt.Errorf("configure the client of the %s: %w", name, err)
	}
	aloneClient, err := kgo.NewClient(slices.Concat(opts, own)...)
	if err != nil {
		client.Close()
		return nil, fmt.Errorf("configure the client of the %s: %w", name, err)
	}
	c := &cluster{name: name, ctx: ctx, client: client, aloneClient: aloneClient}
	c.routes = newBatcher(running, 10*time.Millisecond, c.sendMetadata)
	c.offsets = newBatcher(running, 2*time.Millisecond, c.sendListOffsets)
	f := &fetcher{ctx: ctx, client: client, memory: memory}
	c.backlog = newBatcher(running, time.Millisecond, f.send)
	c.tail = newBatcher(running, 5*time.Millisecond, f.send)
	c.checks = newBatcher(running, time.Millisecond, f.send)
	single := &fetcher{ctx: ctx, client: aloneClient, memory: memory}
	c.alone = newBatcher(running, 0, single.send)
	c.alone.width = 1
	return c, nil
}

func (c *cluster) close() {
	c.client.Close()
	c.aloneClient.Close()
}

func (c *cluster) sendMetadata(r *request[struct{}, route]) []*call[struct{}, route] {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	for name := range r.places {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return r.failRest(err)
	}
	found := map[string]kmsg.MetadataResponseTopic{}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		found[*t.Topic] = t
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				continue
			}
			if call := r.claim(*t.Topic, noID, p.Partition); call != nil {
				call.done(route{call.partitionKey, t.TopicID, p.Leader, p.LeaderEpoch}, nil)
			}
		}
	}
	for _, call := range r.open {
		err := kerr.ErrorForCode(found[call.topic].ErrorCode)
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			err = errNoTopic
		}
		call.fail(cmp.Or[error](err, kerr.LeaderNotAvailable))
	}
	return nil
}

func (c *cluster) sendListOffsets(r *request[int64, int64]) []*call[int64, int64] {
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel, req.TimeoutMillis = readCommitted, timeoutMillis
	for _, calls := range r.topics {
		t := kmsg.ListOffsetsRequestTopic{Topic: calls[0].topic}
		for _, call := range calls {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: call.index, CurrentLeaderEpoch: call.epoch, Timestamp: call.query})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(c.ctx, c.client.Broker(int(r.broker)))
	if err != nil {
		return r.failRest(err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err := kerr.ErrorForCode(p.ErrorCode)
			if err == nil && p.Offset < 0 {
				err = kerr.OffsetNotAvailable
			}
			if call := r.claim(t.Topic, noID, p.Partition); call != nil {
				call.done(p.Offset, err)
			}
		}
	}
	return r.failRest(errOmitted)
}

// exchange sends a request that wraps one of kmsg's.
func exchange[R kmsg.Response](ctx context.Context, client *kgo.Client, broker int32, req kmsg.Request) (R, error) {
	resp, err := client.Broker(int(broker)).Request(ctx, req)
	typed, ok := resp.(R)
	if err == nil && !ok {
		err = errOmitted
	}
	return typed, err
}

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const retryInterval = 250 * time.Millisecond

// cluster is the source or the target.
type cluster struct {
	name    string
	client  *kgo.Client
	admin   *kadm.Client
	timeout time.Duration

	// These are read once, before the comparison.
	id      string
	topics  map[string]topic
	offsets groupOffsets
}

// newCluster does not connect yet.
func newCluster(c config, name string, timeout time.Duration) (*cluster, error) {
	conn, err := c.connection(name)
	if err != nil {
		return nil, err
	}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12) // later versions need topic IDs, which old clusters lack
	attempt := min(timeout/2, time.Minute)
	opts := []kgo.Opt{
		kgo.SeedBrokers(conn.servers...), kgo.ClientID("verifycopy"), kgo.MaxVersions(versions), kgo.DisableClientMetrics(),
		kgo.DialTLSConfig(conn.tls), kgo.DialTimeout(attempt), kgo.RequestTimeoutOverhead(attempt), kgo.MetadataMinAge(time.Second), kgo.RequestRetries(2),
		// Connect's offsets must go to the partitions that Java's producer chooses. Writing one twice is harmless.
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}
	if conn.sasl != nil {
		opts = append(opts, kgo.SASL(conn.sasl))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, fmt.Errorf("cluster %s: %w", name, err)
	}
	return &cluster{name: name, client: client, admin: kadm.NewClient(client), timeout: timeout}, nil
}

// load reads the cluster's ID, topics and committed offsets.
func (c *cluster) load(ctx context.Context, groups filter) error {
	first, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	brokers, err := c.admin.BrokerMetadata(first) // without retry, to report a wrong setting promptly
	if err != nil {
		return fmt.Errorf("connecting to %s: %w; check its bootstrap.servers and security settings", c.name, err)
	}
	c.id = brokers.Cluster
	if c.topics, err = c.listTopics(ctx); err != nil {
		return err
	}
	c.offsets, err = c.readOffsets(ctx, groups)
	return err
}

// retry repeats a request after temporary errors, until the timeout.
func (c *cluster) retry(ctx context.Context, what string, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	err := request(ctx)
	for temporary(err) && pause(ctx) {
		if next := request(ctx); next == nil || ctx.Err() == nil { // the timeout must not hide the cause
			err = next
		}
	}
	if err != nil {
		return fmt.Errorf("%s in %s: %w; check the cluster and the user's rights, and run this again", what, c.name, err)
	}
	return nil
}

func temporary(err error) bool {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok {
		err = shards.Errs[0].Err
	}
	return kerr.IsRetriable(err) || kgo.IsRetryableBrokerErr(err) || errors.As(err, new(net.Error)) || errors.Is(err, io.EOF) || errors.Is(err, errEmptyResponse)
}

// pause returns false if the context ends first.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(retryInterval):
		return true
	}
}

package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/strandline/strandline/internal/base/wakeup"
)

const retryInterval = 250 * time.Millisecond

// Cluster sends requests to one cluster, and retries them for a limited time. It is safe for concurrent use.
type Cluster struct {
	Name    string // for messages
	Client  *kgo.Client
	Admin   *kadm.Client
	conn    Connection
	timeout time.Duration

	mu    sync.Mutex
	known map[string]Topic // as last described
}

// NewCluster does not connect yet. The timeout limits the retries of each request. The caller closes Client.
func NewCluster(name string, conn Connection, timeout time.Duration, extra ...kgo.Opt) (*Cluster, error) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12) // later versions need topic IDs, which old clusters lack
	attempt := min(timeout/2, time.Minute)
	opts := append(conn.Options(), kgo.MaxVersions(versions),
		kgo.Dialer(conn.dialer(attempt)), kgo.RequestTimeoutOverhead(attempt), kgo.MetadataMinAge(time.Second), kgo.RequestRetries(2))
	client, err := kgo.NewClient(append(opts, extra...)...)
	if err != nil {
		return nil, fmt.Errorf("cluster %s: %w", name, err)
	}
	return &Cluster{Name: name, Client: client, Admin: kadm.NewClient(client), conn: conn, timeout: timeout, known: map[string]Topic{}}, nil
}

// Connect returns the cluster's ID. It does not use Retry, so that a wrong setting is reported promptly.
func (c *Cluster) Connect(ctx context.Context) (id string, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	brokers, err := c.Admin.BrokerMetadata(ctx)
	if err != nil {
		return "", fmt.Errorf("connecting to %s: %w; %s", c.Name, printableError{err}, c.conn.advice(err))
	}
	return brokers.Cluster, nil
}

// Retry repeats a request after temporary errors, until the timeout.
func (c *Cluster) Retry(ctx context.Context, what string, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	err := request(ctx)
	for Temporary(err) && Pause(ctx) {
		if next := request(ctx); next == nil || ctx.Err() == nil { // the timeout must not hide the cause
			err = next
		}
	}
	if err != nil {
		return fmt.Errorf("%s in %s: %w; check the cluster and the user's rights, and run this again", what, c.Name, err)
	}
	return nil
}

// Temporary reports whether a request can succeed if it is repeated.
func Temporary(err error) bool {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok {
		err = shards.Errs[0].Err
	}
	return kerr.IsRetriable(err) || kgo.IsRetryableBrokerErr(err) || errors.As(err, new(net.Error)) || errors.Is(err, io.EOF) || errors.Is(err, ErrEmptyResponse)
}

// Pause returns false if the context ends first.
func Pause(ctx context.Context) bool { return wakeup.Wait(ctx, retryInterval) == nil }

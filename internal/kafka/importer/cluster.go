package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

const (
	// requestTimeout limits the retries of a request. It outlasts a failover.
	requestTimeout = 45 * time.Second
	// pageSize keeps requests within the limits of the smallest writer.
	pageSize = 200
	// parallelClients send requests that each wait for the bucket.
	parallelClients = 16
)

// cluster is the source or the target.
type cluster struct {
	*kafkaclient.Cluster
	id    string
	conn  kafkaclient.Connection
	alias alias
}

func newCluster(name string, conn kafkaclient.Connection) (*cluster, error) {
	versions := kversion.Stable() // later versions than these identify topics by ID
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
	versions.SetMaxKeyVersion(kmsg.OffsetFetch.Int16(), 9)
	versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9)
	c, err := kafkaclient.NewCluster(name, conn, requestTimeout, kgo.MaxVersions(versions))
	if err != nil {
		return nil, usageError(err)
	}
	return &cluster{Cluster: c, conn: conn}, nil
}

func connect(ctx context.Context, name string, conn kafkaclient.Connection) (*cluster, error) {
	c, err := newCluster(name, conn)
	if err != nil {
		return nil, err
	}
	if c.id, err = c.Connect(ctx); err != nil {
		c.Client.Close()
		return nil, err
	}
	return c, nil
}

// inParallel calls do for each name. Every worker has its own client, because a broker handles the
// requests of one connection one at a time.
func inParallel[T any](t target, names []string, do func(t target, name string) T) map[string]T {
	queue := make(chan string, len(names))
	for _, name := range names {
		queue <- name
	}
	close(queue)
	var mu sync.Mutex
	var running sync.WaitGroup
	out := map[string]T{}
	for range min(len(names), parallelClients) {
		running.Go(func() {
			worker := t
			if own, err := newCluster(t.Name, t.conn); err == nil { // the same options were accepted for t
				defer own.Client.Close()
				worker = target{own}
			}
			for name := range queue {
				got := do(worker, name)
				mu.Lock()
				out[name] = got
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return out
}

// result is a response for one topic or group.
type result[T any] struct {
	value T
	err   error
}

type results[T any] map[string]result[T]

func (r results[T]) set(name string, value T, err error) { r[name] = result[T]{value, err} }

// problems has errors by topic. A nil error is the same as no entry.
type problems map[string]error

// batch is a request about many topics or groups.
type batch[T any] struct {
	what string
	size int // of a page, if not pageSize
	// send's error applies to the names for which it sets no result.
	send func(ctx context.Context, page []string, out results[T]) error
}

// run returns a result for every name. It retries only the names that had temporary errors.
func (b batch[T]) run(ctx context.Context, c *cluster, names []string) results[T] {
	all := results[T]{}
	for page := range slices.Chunk(names, cmp.Or(b.size, pageSize)) {
		pending := page
		_ = c.Retry(ctx, b.what, func(ctx context.Context) error { // the errors are in the results
			if pending = b.attempt(ctx, pending, all); len(pending) > 0 {
				return kafkaclient.ErrEmptyResponse
			}
			return nil
		})
	}
	for name, r := range all {
		if r.err != nil {
			all.set(name, r.value, fmt.Errorf("%s in %s: %w", b.what, c.Name, r.err))
		}
	}
	return all
}

var errOmitted = tryAgain(errors.New("the response was incomplete"))

func (b batch[T]) attempt(ctx context.Context, names []string, all results[T]) (retry []string) {
	out := results[T]{}
	err := b.send(ctx, names, out)
	for _, name := range names {
		r, responded := out[name]
		if !responded {
			r.err = cmp.Or(explainRights(err), errOmitted)
		}
		hidesCause := !responded && ctx.Err() != nil && all[name].err != nil
		if !hidesCause {
			all[name] = r
		}
		if Temporary(r.err) {
			retry = append(retry, name)
		}
	}
	return retry
}

// codeError prefers the broker's message to the code's general description.
func codeError(code int16, message *string) error {
	kind := kerr.TypedErrorForCode(code)
	switch {
	case kind == nil:
		return nil
	case lacksRights(kind):
		return kindError{fmt.Errorf("%s; grant the rights that strandline topics import --help lists", kind.Message), kind}
	}
	if text(message) == "" {
		return kind
	}
	return kindError{fmt.Errorf("%s (%s)", *message, kind.Message), kind}
}

func lacksRights(kind *kerr.Error) bool {
	return slices.Contains([]*kerr.Error{kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed}, kind)
}

// explainRights adds the next step to a refusal that the client got while it looked for the right broker.
func explainRights(err error) error {
	if kind, ok := errors.AsType[*kerr.Error](err); ok && lacksRights(kind) {
		return codeError(kind.Code, nil)
	}
	return err
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

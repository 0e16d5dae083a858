package client

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/strandline/strandline/segment"
)

// The defaults of a Batcher.
const (
	DefaultBatchRows  = 5000
	DefaultBatchBytes = 1 << 20
	DefaultBatchPosts = 16
)

// BatcherConfig of a Batcher. The zero value of a field means its default. Requests stay within
// the server's limits even if Rows or Bytes exceed them.
type BatcherConfig struct {
	Rows  int // of one request. Default 5,000
	Bytes int // of payloads and transaction ids of one request, one row apart. Default 1 MiB
	Posts int // requests at once for each server or slow shard. Default 16
	// Append is what each request is sent with; its Key, Producer and Sequence are not for many.
	Append AppendOptions
}

// Batcher appends single rows of many goroutines. It combines them as Client.Append does, but also
// limits its requests, and reports lost rows to Config.OnLoss. Rows of one goroutine keep their order.
type Batcher struct {
	queue   *queue
	options AppendOptions

	mu     sync.RWMutex
	closed bool
	calls  sync.WaitGroup
}

// NewBatcher makes one; Close it to wait for what is under way.
func (c *Client) NewBatcher(cfg BatcherConfig) (*Batcher, error) {
	if cfg.Append.Key != "" || cfg.Append.Producer != "" || cfg.Rows < 0 || cfg.Bytes < 0 || cfg.Posts < 0 {
		return nil, fmt.Errorf("%w: a Batcher cannot have a Key, a Producer or negative limits", ErrConfig)
	}
	if cfg.Append.IfLast != "" {
		return nil, fmt.Errorf("%w: a Batcher does not support IfLast: use Client.Append or an Appender", ErrConfig)
	}
	q := newQueue(c, limits{
		appends:  cmp.Or(cfg.Rows, DefaultBatchRows),
		bytes:    cmp.Or(cfg.Bytes, DefaultBatchBytes),
		requests: cmp.Or(cfg.Posts, DefaultBatchPosts),
	})
	q.watchesForLoss = true
	// Calls that skip the lanes are outside Posts, so only a few may.
	q.aloneUpTo, q.aloneFromBytes = int64(min(fewCalls, max(q.limits.requests/fewCalls, 1))), unlimited
	cfg.Append.Sequence = 0
	return &Batcher{queue: q, options: cfg.Append}, nil
}

// Append returns the row's position once it is acknowledged, as Client.Append does with its
// errors. The end of ctx: a row that was not sent is not appended, of another it is unknown.
func (b *Batcher) Append(ctx context.Context, stream string, row segment.Row) (segment.Token, error) {
	if !b.admit() {
		return segment.Token{}, ErrClosed
	}
	defer b.calls.Done()
	if err := b.queue.client.takeLoss(); err != nil {
		return segment.Token{}, err
	}
	got, err := b.queue.append(ctx, stream, []segment.Row{row}, b.options, nil)
	return segment.Token{Epoch: got.Epoch, Term: got.Term, Seq: got.First}, err
}

func (b *Batcher) admit() bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if !b.closed {
		b.calls.Add(1)
	}
	return !b.closed
}

// Close refuses new rows and waits for those under way: their callers have their answers when it
// returns. Callers end their own waits by their contexts.
func (b *Batcher) Close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.calls.Wait()
	b.queue.running.Wait()
}

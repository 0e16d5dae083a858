package logcopy

import (
	"context"
	"sync"
	"time"
)

// A request has at most maxWidth partitions. After a full response, it has as few as minWidth.
const minWidth, maxWidth = 8, 2048

// maxTopics with the longest names fit in 256 KiB, the least that the target accepts.
const maxTopics = 512

type partitionKey struct {
	topic string
	index int32
}

// route is a partition and its leader.
type route struct {
	partitionKey
	id            [16]byte
	broker, epoch int32
}

// call is one partition's part of a request. done is called exactly once, and must not block.
type call[Q, R any] struct {
	route
	ctx   context.Context
	query Q
	bytes int // that it adds to the request
	done  func(R, error)
}

func (c *call[Q, R]) fail(err error) {
	var none R
	c.done(none, err)
}

// batcher joins calls into requests. It keeps the order of each partition's calls.
type batcher[Q, R any] struct {
	running *sync.WaitGroup
	linger  time.Duration
	width   int // the most partitions in a request
	// send makes one request, and returns the calls that must lead the next.
	send func(*request[Q, R]) []*call[Q, R]

	mu     sync.Mutex
	queues map[int32][]*call[Q, R] // a broker has an entry while its goroutine runs
}

func newBatcher[Q, R any](running *sync.WaitGroup, linger time.Duration, send func(*request[Q, R]) []*call[Q, R]) *batcher[Q, R] {
	return &batcher[Q, R]{running: running, linger: linger, width: maxWidth, send: send, queues: map[int32][]*call[Q, R]{}}
}

// do waits for the result. ctx cancels only a call that has not been sent.
func (b *batcher[Q, R]) do(ctx context.Context, to route, query Q) (result R, err error) {
	done := make(chan struct{})
	b.enqueue(&call[Q, R]{route: to, ctx: ctx, query: query, done: func(r R, failure error) {
		result, err = r, failure
		close(done)
	}})
	<-done
	return result, err
}

func (b *batcher[Q, R]) enqueue(c *call[Q, R]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	broker := c.broker
	queue, served := b.queues[broker]
	b.queues[broker] = append(queue, c)
	if !served {
		b.running.Go(func() { b.serve(broker) })
	}
}

func (b *batcher[Q, R]) serve(broker int32) {
	var again []*call[Q, R]
	for width := b.width; ; {
		if len(again) == 0 {
			time.Sleep(b.linger)
		}
		r := b.take(broker, again, width)
		if r == nil {
			return
		}
		sent := len(r.open)
		again, width = b.send(r), min(2*width, b.width)
		if len(again) > 0 { // a broker also works for the partitions that do not fit its response
			width = min(max(2*(sent-len(again)), minWidth), b.width)
		}
	}
}

// take returns nil, and removes the queue, if no call is left.
func (b *batcher[Q, R]) take(broker int32, first []*call[Q, R], width int) *request[Q, R] {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := &request[Q, R]{broker: broker, open: map[partitionKey]*call[Q, R]{}, places: map[string]int{}, names: map[[16]byte]string{}}
	var left []*call[Q, R]
	full := false
	for _, c := range append(first, b.queues[broker]...) {
		tooLarge := len(r.open) > 0 && r.bytes+c.bytes > requestBytes
		full = full || tooLarge || len(r.open) == width || len(r.topics) == maxTopics
		switch {
		case c.ctx.Err() != nil:
			c.fail(c.ctx.Err())
		case full || !r.accepts(c):
			left = append(left, c)
		default:
			r.add(c)
		}
	}
	if len(r.open) == 0 {
		delete(b.queues, broker)
		return nil
	}
	b.queues[broker] = left
	return r
}

// request is calls for distinct partitions of one broker.
type request[Q, R any] struct {
	broker int32
	bytes  int
	topics [][]*call[Q, R]
	open   map[partitionKey]*call[Q, R] // without a result yet
	places map[string]int               // in topics
	names  map[[16]byte]string
}

func (r *request[Q, R]) accepts(c *call[Q, R]) bool {
	i, listed := r.places[c.topic]
	recreated := listed && r.topics[i][0].id != c.id
	return !recreated && r.open[c.partitionKey] == nil
}

func (r *request[Q, R]) add(c *call[Q, R]) {
	i, listed := r.places[c.topic]
	if !listed {
		i, r.topics = len(r.topics), append(r.topics, nil)
		r.places[c.topic], r.names[c.id] = i, c.topic
	}
	r.topics[i] = append(r.topics[i], c)
	r.open[c.partitionKey] = c
	r.bytes += c.bytes
}

// claim removes and returns the call for a part of the response, or nil. The part has a name or an ID.
func (r *request[Q, R]) claim(name string, id [16]byte, index int32) *call[Q, R] {
	if name == "" {
		name = r.names[id]
	}
	key := partitionKey{name, index}
	c := r.open[key]
	delete(r.open, key)
	return c
}

// failRest fails the unclaimed calls. It returns no calls to repeat.
func (r *request[Q, R]) failRest(err error) []*call[Q, R] {
	for _, c := range r.open {
		c.fail(err)
	}
	return nil
}

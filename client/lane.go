package client

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/strandline/strandline/segment"
)

const (
	// gatherTime is the longest that a call waits for the request before it. It is more than a request
	// takes on a local network, and little compared with one that waits for the bucket or is retried.
	gatherTime = 5 * time.Millisecond
	// gatherBytes of rows are sent at once. They make up for a request's fixed cost, and a second
	// request in flight keeps client, network and disk busy at the same time.
	gatherBytes = 32 << 10
	// A server's shards share requests once each has responded within quickTime. A shared request
	// that takes splitTime is sent again by shard, so that is the most that a slow one delays others.
	quickTime = 15 * time.Millisecond
	splitTime = 50 * time.Millisecond
	// singleStreamsFor is how long appends avoid the multi-stream route after a proxy has refused it.
	singleStreamsFor = time.Minute
)

// routing is what the client knows about combining.
type routing struct {
	shards uint32 // 0 until a server has reported it
	// singleStreams means that only the appends to one stream can share a request.
	singleStreams bool
}

func (c *Client) routing() routing {
	refused := c.routeRefused.Load()
	if refused != nil && time.Since(*refused) < singleStreamsFor {
		return routing{singleStreams: true}
	}
	return routing{shards: c.producers.reported.Load()}
}

// noteRefusedRoute recognises a proxy that passes only the routes that name a stream.
func (c *Client) noteRefusedRoute(p *Problem) {
	fromProxy := p.Code == "" || p.Code == "no-such-route"
	if fromProxy && slices.Contains([]int{http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed}, p.Status) {
		c.routeRefused.Store(new(time.Now()))
	}
}

// laneKey has what the appends of a request must have in common. A response waits for its slowest
// append, so conditions, which may need the catalog, are separate, and so are shards that may be slow.
type laneKey struct {
	routing
	server string // of quick shards; otherwise the lane is for one shard
	shard  segment.Shard
	stream string // only with singleStreams
	token  string

	ack                                 Ack
	exactTimes, atMostOnce, conditional bool
}

// shardLevel is a shard at an acknowledgement level, which decides how long it takes.
type shardLevel struct {
	shard  segment.Shard
	shards uint32
	ack    Ack
}

func (k *laneKey) shardLevel() shardLevel { return shardLevel{k.shard, k.shards, k.ack} }

// maySpanShards rules out appends that cannot be sent again.
func (k *laneKey) maySpanShards() bool { return k.shards > 1 && !k.atMostOnce && !k.conditional }

// laneOf returns a call's lane, which it creates if necessary.
func (b *combiner) laneOf(r routing, call *queuedCall) *lane {
	o := &call.options
	key := laneKey{
		routing: r, shard: segment.ShardOf(call.stream, r.shards), token: call.token,
		ack: o.Ack, exactTimes: o.ExactTimes, atMostOnce: o.AtMostOnce, conditional: o.IfLast != "",
	}
	if r.singleStreams {
		key.stream = call.stream
	}
	if server := b.quick[key.shardLevel()]; server != "" && key.maySpanShards() {
		key.server, key.shard = server, 0
	}
	if b.recent != nil && b.recent.key == key {
		return b.recent
	}
	if b.recent = b.lanes[key]; b.recent == nil {
		b.recent = &lane{key: key}
		b.lanes[key] = b.recent
	}
	return b.recent
}

// lane has the calls that wait for the end of its newest request. It exists while it has calls or
// requests, and is guarded by combiner.mu.
type lane struct {
	key   laneKey
	queue []*queuedCall
	bytes int // of the queue's rows

	inFlight  int
	started   uint64      // requests so far
	gathering bool        // the queue waits for the newest request
	timer     *time.Timer // runs while it does
}

// turn is one request of a lane.
type turn struct {
	lane   *lane
	number uint64
	began  time.Time
}

func (l *lane) beginTurn() turn {
	l.inFlight++
	l.started++
	l.gathering = true
	return turn{l, l.started, time.Now()}
}

// knowsShards reports whether the queue's calls are known to belong together.
func (l *lane) knowsShards() bool { return l.key.routing != routing{} }

// enter queues a call, unless its lane is idle. It then returns a turn, in which the caller must send it.
func (b *combiner) enter(call *queuedCall) (_ turn, watched bool) {
	now := b.client.routing()
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.laneOf(now, call)
	if l.inFlight == 0 {
		return l.beginTurn(), false
	}
	watched = b.watch(call)
	b.enqueue(l, call)
	b.dispatch(l)
	return turn{}, watched
}

func (b *combiner) enqueue(l *lane, call *queuedCall) {
	if len(l.queue) == 0 {
		b.startTimer(l)
	}
	l.queue, l.bytes = append(l.queue, call), l.bytes+call.bytes
}

func (b *combiner) startTimer(l *lane) {
	if l.timer != nil {
		l.timer.Reset(gatherTime)
		return
	}
	l.timer = time.AfterFunc(gatherTime, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		l.gathering = false
		b.dispatch(l)
	})
}

func (b *combiner) endTurn(t turn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if key := &t.lane.key; key.server == "" && key.maySpanShards() && time.Since(t.began) < quickTime {
		b.quick[key.shardLevel()] = b.client.ownerOf(shardPlace(key.shard, key.shards))
	}
	t.lane.inFlight--
	if t.number == t.lane.started {
		t.lane.gathering = false
	}
	b.dispatch(t.lane)
}

// dispatch starts the requests that are due, and removes a lane that has become idle.
func (b *combiner) dispatch(l *lane) {
	if b.isDue(l) {
		b.reroute(l)
	}
	waited := len(l.queue)
	for b.isDue(l) {
		if calls := l.take(&b.limits); len(calls) > 0 {
			b.startRequest(l.beginTurn(), calls)
		}
	}
	switch {
	case len(l.queue) == 0 && l.timer != nil:
		l.timer.Stop()
	case len(l.queue) < waited && len(l.queue) > 0:
		b.startTimer(l)
	}
	if l.inFlight == 0 && b.lanes[l.key] == l {
		delete(b.lanes, l.key)
		b.recent = nil
	}
}

func (b *combiner) isDue(l *lane) bool {
	if len(l.queue) == 0 || l.inFlight >= b.limits.Posts {
		return false
	}
	full := l.bytes >= min(gatherBytes, b.limits.Bytes) || len(l.queue) >= min(multiStreams, b.limits.Rows)
	return !l.gathering || l.knowsShards() && (full || int64(len(l.queue)) >= b.enoughCalls())
}

// enoughCalls returns how many queued calls need not wait for more. Few callers are limited by
// latency, and so keep several requests in flight. Many are limited by the cost of a request.
func (b *combiner) enoughCalls() int64 {
	calls, scale := b.calls.Load(), 2*b.aloneUpTo
	return calls * calls / (scale * scale)
}

// reroute moves a queue to other lanes if the client has learnt more since its calls entered.
func (b *combiner) reroute(l *lane) {
	now := b.client.routing()
	if now == l.key.routing {
		return
	}
	moved := map[*lane]bool{}
	for _, call := range l.queue {
		next := b.laneOf(now, call)
		b.enqueue(next, call)
		moved[next] = true
	}
	l.queue, l.bytes = nil, 0
	for next := range moved {
		b.dispatch(next)
	}
}

// take removes the calls of one request from the queue, and omits those whose callers have left.
func (l *lane) take(limits *BatcherConfig) (calls []*queuedCall) {
	candidates := l.queue
	if !l.knowsShards() {
		candidates = l.chooseStream()
	}
	candidates = candidates[:min(len(candidates), multiStreams, limits.Rows)]
	var size bodySize
	n, bytes := 0, 0
	for ; n < len(candidates); n++ {
		call := candidates[n]
		if size = size.plus(call.size); n > 0 && (size.bytes() > proxyBodyBytes || bytes+call.bytes > limits.Bytes) {
			break
		}
		bytes += call.bytes
	}
	calls = slices.Clone(l.queue[:n])
	l.queue, l.bytes = slices.Delete(l.queue, 0, n), l.bytes-bytes
	return slices.DeleteFunc(calls, func(call *queuedCall) bool { return call.left })
}

// chooseStream moves one stream's calls to the front of the queue and returns them. The response
// to their request reports the number of shards. The choice is random, so that a slow shard's
// backlog does not delay that response.
func (l *lane) chooseStream() []*queuedCall {
	stream, n := l.queue[rand.N(len(l.queue))].stream, 0
	for i, call := range l.queue {
		if call.stream == stream {
			l.queue[i], l.queue[n] = l.queue[n], call
			n++
		}
	}
	return l.queue[:n]
}

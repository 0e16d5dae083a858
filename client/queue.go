package client

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/segment"
)

// queue turns appends into requests. Every append of this package passes through one:
//
//	Client.Append, Appender.Append   append, on the client's own queue, the combiner
//	Batcher.Append                   append, on a queue with the Batcher's limits
//	MultiAppender, Appender.Send     appendAll, on the MultiAppender's queue
//
// An append takes these steps:
//
//  1. It waits in a lane, with the appends that may share its request (lane.go). Under append, a lane
//     gathers calls while its newest request is in flight. A call skips the lane, and goes to step 5 in
//     its own goroutine, if waiting would gain nothing. Under appendAll, the lane is planned: it
//     starts with all its appends.
//  2. The lane cuts a request that fits its limits, once fewer than its limit are in flight. That limit
//     is the backpressure, because callers wait until their appends have finished.
//  3. The request merges the calls for one stream, and gives each append a producer and sequence unless
//     it has them (request.go).
//  4. The request is sent and retried, each shard's appends at their own pace (delivery.go).
//  5. An append that a multi-stream request cannot decide gets a single-stream request, in sendAlone.
//  6. The caller gets its result, and a pooled producer returns to the pool.
//
// Stored once: an append keeps its producer and sequence through steps 4 and 5, and also its rows once
// an attempt may have stored them. It is renamed only after a refusal that shows that the log does not
// have it. After a failure its producer is never used again, and its error matches ErrUnknown if any
// attempt may have stored it.
//
// In order: the queue does not order concurrent calls. It orders one caller's appends to a stream by
// returning only when each has a response. Send also continues before an append is acknowledged, and
// relies on its sequences for that (multisend.go).
//
// Cancellation: a caller of append leaves as soon as its context ends, and a request is cancelled when
// its last caller has left (caller.go). The requests of appendAll have their caller's context, and it
// waits for them. The queue has goroutines only while requests are in flight.
type queue struct {
	client *Client
	limits limits // of each lane, except as appendAll says
	// A call skips the lanes if at most aloneUpTo are in progress, or if it has aloneFromBytes.
	aloneUpTo      int64
	aloneFromBytes int
	// watchesForLoss is for a Batcher; see Config.OnLoss. Appenders watch their own appends.
	watchesForLoss bool

	calls   atomic.Int64   // in progress
	spare   sync.Pool      // *queuedCall
	running sync.WaitGroup // the goroutines of requests

	mu     sync.Mutex
	lanes  map[laneKey]*lane     // those that gather
	recent *lane                 // one of lanes, or nil
	quick  map[shardLevel]string // the servers of shards that share requests
	shared sharedContext
}

// limits bound a lane's requests. The limits of servers and proxies apply too.
type limits struct {
	appends  int // of one request
	bytes    int // of one request's payloads and transaction IDs, unless it has only one append
	requests int // in flight
}

const (
	unlimited = math.MaxInt
	// fewCalls gain less from sharing a request than they lose by waiting for it.
	fewCalls = 4
	// singlePosts limits the concurrent single-stream requests of appendAll.
	singlePosts = 8
)

// errSendAlone makes a queued call send its own request. None of its rows are stored.
var errSendAlone = errors.New("the append needs a request of its own")

// errResume makes an Appender's call report a loss and resume in its own goroutine, so that
// Config.OnLoss runs before it returns, and nothing is sent after it has left.
var errResume = errors.New("the shard has lost the append's predecessor")

func newQueue(c *Client, l limits) *queue {
	return &queue{
		client: c, limits: l, aloneUpTo: fewCalls, aloneFromBytes: gatherBytes,
		lanes: map[laneKey]*lane{}, quick: map[shardLevel]string{},
	}
}

// append has the contract of Client.Append. own is an Appender's producer at the sequence of this
// append, or nil. It is updated after a success, because the append may have been renamed.
func (q *queue) append(ctx context.Context, stream string, rows []segment.Row, o AppendOptions, own *producer) (Appended, error) {
	if err := o.check(stream, rows); err != nil {
		return Appended{}, callError(appendOp(stream), false, err)
	}
	call := q.newCall(ctx, stream, rows, &o)
	if own != nil {
		call.append.source, call.append.producer = fromAppender, *own
	}
	if err := q.send(ctx, call); err != nil {
		return Appended{}, err // a request may still refer to the call
	}
	if own != nil {
		*own = call.append.producer
	}
	got := call.append.result
	q.recycle(call)
	return got, nil
}

// send returns once a call has its result or has left.
func (q *queue) send(ctx context.Context, call *queuedCall) error {
	p := &call.append
	hasKey := p.options.Key != "" // a key belongs to a whole request
	if hasKey || p.bytes+lineCost*len(p.rows) >= q.aloneFromBytes {
		return q.sendNow(ctx, p)
	}
	amongFew := q.calls.Add(1) <= q.aloneUpTo
	defer q.calls.Add(-1)
	if amongFew {
		return q.sendNow(ctx, p)
	}
	if err := call.prepareToWait(q.client); err != nil {
		return callError(appendOp(p.stream), false, err)
	}
	turn, watched := q.enter(p)
	if laneWasIdle := turn.lane != nil; laneWasIdle {
		defer q.endTurn(turn)
		return q.sendNow(ctx, p)
	}
	err := q.await(&call.caller, watched)
	if errors.Is(err, errResume) {
		q.resume(p)
		return q.sendNow(ctx, p)
	}
	if errors.Is(err, errSendAlone) {
		return q.sendNow(ctx, p)
	}
	return err
}

// appendAll sends appends to different streams, and returns the first error once no request is in
// flight. No request starts after an error. It is not for concurrent use.
//
// Multi-stream requests come first, so that a refused append does not keep the others from being
// stored. What they leave is sent stream by stream, and so gets the retries and errors of a single append.
func (q *queue) appendAll(ctx context.Context, appends []*pendingAppend) error {
	c := &caller{ctx: ctx}
	for _, p := range appends {
		p.caller, p.err = c, nil
	}
	if len(appends) > 1 {
		q.drain(q.planByOwner(appends))
	}
	if c.err != nil {
		return c.err
	}
	singles := &lane{
		key:    laneKey{planned: true, routing: routing{singleStreams: true}},
		limits: limits{appends: 1, bytes: unlimited, requests: singlePosts},
	}
	for _, p := range appends {
		if !p.hasResult() {
			singles.add(p)
		}
	}
	q.drain(singles)
	return c.err
}

// planByOwner returns one lane for all owners, so that its limit bounds the requests and the memory of
// their bodies. An owner's appends are adjacent, and so are a shard's, because each shard in a request
// costs the server an fsync.
func (q *queue) planByOwner(appends []*pendingAppend) *lane {
	shards := q.client.shards.reportedOrOne()
	groups := byShard(appends, shards)
	for _, ofShard := range groups {
		owner := q.client.ownerOf(shardPlace(segment.ShardOf(ofShard[0].stream, shards), shards))
		for _, p := range ofShard {
			p.owner = owner
		}
	}
	slices.SortStableFunc(groups, func(a, b []*pendingAppend) int { return strings.Compare(a[0].owner, b[0].owner) })
	planned := &lane{key: laneKey{planned: true}, limits: q.limits}
	for _, ofShard := range groups {
		planned.add(ofShard...)
	}
	return planned
}

// drain starts the requests of a planned lane, and waits until the queue has none in flight.
func (q *queue) drain(planned *lane) {
	q.mu.Lock()
	q.startDue(planned)
	q.mu.Unlock()
	q.running.Wait()
}

// sendNow sends a call that does without a lane. It gets an idempotency key until keyedAppends appends have
// succeeded, and a pooled producer after that. A Batcher's call always gets a producer.
func (q *queue) sendNow(ctx context.Context, p *pendingAppend) error {
	// Only a producer's sequence reveals a loss to a token that cannot read.
	if p.source == fromPool && (q.watchesForLoss || q.client.shards.isTrusted()) {
		q.borrowProducer(p)
	}
	return q.sendAlone(ctx, p)
}

// sendAlone makes a single-stream request, and a second one if the shard has lost the append's predecessor.
func (q *queue) sendAlone(ctx context.Context, p *pendingAppend) error {
	err := q.client.post(ctx, p)
	if p.mustResume(err) {
		q.resume(p)
		err = q.client.post(ctx, p)
	}
	if err != nil {
		p.uncertain = p.uncertain || errors.Is(err, ErrUnknown)
		return withUnknown(err, p.uncertain)
	}
	q.succeeded(ctx, p)
	return nil
}

func (q *queue) resume(p *pendingAppend) {
	q.client.reportLoss(p.producer.Last.ofStream)
	p.producer.Resume()
}

func (q *queue) borrowProducer(p *pendingAppend) {
	p.producer = q.client.producers.Take(q.client.shards.expectedChain(p.stream))
	if !q.watchesForLoss {
		p.producer.Last = previousAppend{}
	}
}

// succeeded follows each append that has its result, before its caller gets that.
func (q *queue) succeeded(ctx context.Context, p *pendingAppend) {
	if q.watchesForLoss {
		q.client.watchForLoss(ctx, &p.producer, p.options.Ack, &p.result)
	}
	if p.source != fromPool {
		return
	}
	storedIn := segment.Chain{Epoch: p.result.Epoch, Shard: p.result.Shard}
	q.client.shards.infer(p.stream, storedIn)
	if p.producer.Name != "" {
		q.client.producers.Put(p.producer, storedIn)
	}
}

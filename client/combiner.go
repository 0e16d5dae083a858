package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/segment"
)

// combiner lets the appends of concurrent calls share requests. A call that finds its lane idle makes
// a single-stream request at once. The others wait in the lane's queue (lane.go), and are then sent
// together (combinedrequest.go).
type combiner struct {
	client *Client
	limits BatcherConfig // with defaults
	// watchesForLoss is for a Batcher; see Config.OnLoss.
	watchesForLoss bool
	// aloneUpTo is how many calls in progress do without a lane.
	aloneUpTo int64

	calls   atomic.Int64
	spare   sync.Pool      // *queuedCall
	running sync.WaitGroup // the goroutines of requests

	mu       sync.Mutex
	lanes    map[laneKey]*lane
	recent   *lane                     // one of lanes, or nil
	quick    map[shardLevel]string     // the servers of shards that share requests
	requests map[*combinedRequest]bool // that have callers
	shared   sharedContext
}

func newCombiner(c *Client, limits BatcherConfig) *combiner {
	return &combiner{
		client: c, limits: limits, aloneUpTo: fewCalls,
		lanes: map[laneKey]*lane{}, quick: map[shardLevel]string{}, requests: map[*combinedRequest]bool{},
	}
}

// queuedCall is an append whose caller waits for a combined request.
type queuedCall struct {
	ctx     context.Context
	stream  string
	options AppendOptions
	token   string
	// rows are a copy. So are their bytes if ctx can end, because the caller may then return while they are sent.
	rows  []segment.Row
	bytes int // of the rows' payloads and transaction IDs
	size  bodySize

	// The fields below are guarded by combiner.mu until done has received.
	request     *combinedRequest // nil while it is queued
	slot        int              // in request.unfinished
	lastFailure error
	cancelled   error // of a watched call that has left
	watched     bool  // see sharedContext
	mayBeStored bool
	left        bool // the caller has returned
	finished    bool
	result      Appended
	err         error
	done        chan struct{}

	// ownData has the copied bytes. Later calls reuse its memory, and that of rows.
	ownData []byte
}

// fewCalls gain less from sharing a request than they lose by waiting for it.
const fewCalls = 4

// maxSpareBytes bounds the memory that a finished call keeps for the next one.
const maxSpareBytes = 2 * gatherBytes

// errSendAlone makes a queued call send its own request. None of its rows are stored.
var errSendAlone = errors.New("the append needs a request of its own")

// append has the contract of Client.Append. The options have no Key.
func (b *combiner) append(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (Appended, error) {
	amongFew := b.calls.Add(1) <= b.aloneUpTo
	defer b.calls.Add(-1)
	if amongFew {
		return b.appendAlone(ctx, stream, rows, o)
	}
	if err := o.check(stream, rows); err != nil {
		return Appended{}, callError(appendOp(stream), false, err)
	}
	token, err := b.client.token(ctx)
	if err != nil {
		return Appended{}, callError(appendOp(stream), false, err)
	}
	if ctx.Err() != nil {
		return Appended{}, callError(appendOp(stream), false, context.Cause(ctx))
	}
	call := b.newCall(ctx, stream, rows, o)
	call.token = token
	turn, watched := b.enter(call)
	if idle := turn.lane != nil; idle {
		defer b.endTurn(turn)
		b.recycle(call)
		return b.appendAlone(ctx, stream, rows, o)
	}
	if err := b.await(call, watched); err != nil {
		return Appended{}, err
	}
	got, err := call.result, call.err
	b.recycle(call)
	if errors.Is(err, errSendAlone) {
		return b.appendAlone(ctx, stream, rows, o)
	}
	return got, err
}

// appendAlone makes a single-stream request in the caller's goroutine.
func (b *combiner) appendAlone(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (got Appended, err error) {
	c := b.client
	to, expected := Appender{client: c, stream: stream, options: o}, segment.Chain{}
	// Only a producer's sequence reveals a loss to a token that cannot read.
	if o.needsProducer() && (b.watchesForLoss || c.producers.lendsToLoneAppends()) {
		expected = c.producers.lend(&to, b.watchesForLoss)
		got, err = to.send(ctx, rows)
	} else {
		got, err = c.appendOnce(ctx, stream, rows, o)
	}
	if err != nil {
		return Appended{}, err
	}
	b.acknowledged(ctx, &to, expected, got)
	return got, nil
}

// acknowledged returns a successful append's producer to the pool, if it had one from there.
func (b *combiner) acknowledged(ctx context.Context, to *Appender, expected segment.Chain, got Appended) {
	if b.watchesForLoss {
		to.acknowledged(ctx, got)
	}
	if to.options.needsProducer() {
		b.client.producers.put(to, expected, got)
	}
}

func (b *combiner) newCall(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) *queuedCall {
	call, ok := b.spare.Get().(*queuedCall)
	if !ok {
		call = &queuedCall{done: make(chan struct{}, 1)}
	}
	call.ctx, call.stream, call.options = ctx, stream, o
	call.bytes, call.size = dataBytes(rows), sizeOf(stream, rows, &o)
	call.rows = append(call.rows, rows...)
	if ctx.Done() == nil {
		return call
	}
	call.ownData = slices.Grow(call.ownData, call.bytes)
	for i := range call.rows {
		row := &call.rows[i]
		row.Txn, row.Payload = call.keep(row.Txn), call.keep(row.Payload)
	}
	return call
}

func (call *queuedCall) keep(data []byte) []byte {
	call.ownData = append(call.ownData, data...)
	return call.ownData[len(call.ownData)-len(data):]
}

// recycle is for a call that no request refers to.
func (b *combiner) recycle(call *queuedCall) {
	if cap(call.ownData)+rowMemory*cap(call.rows) > maxSpareBytes {
		return
	}
	clear(call.rows)
	*call = queuedCall{done: call.done, rows: call.rows[:0], ownData: call.ownData[:0]}
	b.spare.Put(call)
}

// await returns nil once the call has finished, or the error of a caller that leaves before.
func (b *combiner) await(call *queuedCall, watched bool) error {
	if watched {
		<-call.done
		return call.cancelled
	}
	select {
	case <-call.done:
		return nil
	case <-call.ctx.Done():
	}
	if err := b.leaveUnlessFinished(call); err != nil {
		return err
	}
	<-call.done
	return nil
}

func (b *combiner) leaveUnlessFinished(call *queuedCall) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if call.finished {
		return nil
	}
	return call.leave()
}

// leave returns the error of a call whose context has ended. Its rows are sent again only if they may
// be stored already, as part of another caller's append. combiner.mu is held.
func (call *queuedCall) leave() error {
	call.left = true
	if call.request != nil {
		call.request.removeCaller()
	}
	err := context.Cause(call.ctx)
	if call.lastFailure != nil {
		err = fmt.Errorf("%w: %w", err, call.lastFailure)
	}
	return callError(appendOp(call.stream), call.mayBeStored, err)
}

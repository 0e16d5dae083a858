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
	return routing{shards: c.shards.reported()}
}

// noteRefusedRoute recognises a proxy that passes only the routes that name a stream.
func (c *Client) noteRefusedRoute(p *Problem) {
	fromProxy := p.Code == "" || p.Code == "no-such-route"
	refusesPath := slices.Contains([]int{http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed}, p.Status)
	if fromProxy && refusesPath {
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
	// planned marks a lane of appendAll, which never waits for more appends and is not rerouted.
	planned bool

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
func (q *queue) laneOf(r routing, p *pendingAppend) *lane {
	o := p.options
	key := laneKey{
		routing: r, shard: segment.ShardOf(p.stream, r.shards), token: p.caller.token,
		ack: o.Ack, exactTimes: o.ExactTimes, atMostOnce: o.AtMostOnce, conditional: o.IfLast != "",
	}
	if r.singleStreams {
		key.stream = p.stream
	}
	if server := q.quick[key.shardLevel()]; server != "" && key.maySpanShards() {
		key.server, key.shard = server, 0
	}
	if q.recent != nil && q.recent.key == key {
		return q.recent
	}
	q.recent = q.lanes[key]
	if q.recent == nil {
		q.recent = &lane{key: key, limits: q.limits}
		q.lanes[key] = q.recent
	}
	return q.recent
}

// lane has the appends that wait for a request. It exists while it has appends or requests, and is
// guarded by queue.mu.
type lane struct {
	key     laneKey
	limits  limits
	waiting []*pendingAppend
	bytes   int // of their rows

	inFlight  int
	started   uint64      // requests so far
	gathering bool        // the appends wait for the end of the newest request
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

func (l *lane) add(appends ...*pendingAppend) {
	l.waiting = append(l.waiting, appends...)
	for _, p := range appends {
		l.bytes += p.bytes
	}
}

// knowsShards reports whether the waiting appends are known to belong together.
func (l *lane) knowsShards() bool { return l.key.planned || l.key.routing != routing{} }

// enter queues a call, unless its lane is idle. It then returns a turn, in which the caller must send it.
func (q *queue) enter(p *pendingAppend) (_ turn, watched bool) {
	now := q.client.routing()
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.laneOf(now, p)
	if l.inFlight == 0 {
		return l.beginTurn(), false
	}
	watched = q.watch(p.caller)
	q.enqueue(l, p)
	q.dispatch(l)
	return turn{}, watched
}

func (q *queue) enqueue(l *lane, p *pendingAppend) {
	if len(l.waiting) == 0 {
		q.startTimer(l)
	}
	l.add(p)
}

func (q *queue) startTimer(l *lane) {
	if l.timer != nil {
		l.timer.Reset(gatherTime)
		return
	}
	l.timer = time.AfterFunc(gatherTime, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		l.gathering = false
		q.dispatch(l)
	})
}

func (q *queue) endTurn(t turn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	key := &t.lane.key
	mayJoinServerLane := key.server == "" && key.maySpanShards()
	if mayJoinServerLane && time.Since(t.began) < quickTime {
		q.quick[key.shardLevel()] = q.client.ownerOf(shardPlace(key.shard, key.shards))
	}
	t.lane.inFlight--
	if t.number == t.lane.started {
		t.lane.gathering = false
	}
	q.dispatch(t.lane)
}

// dispatch starts the requests that are due, and removes a lane that has become idle.
func (q *queue) dispatch(l *lane) {
	if l.key.planned {
		q.startDue(l)
		return
	}
	if q.isDue(l) {
		q.reroute(l)
	}
	waited := len(l.waiting)
	q.startDue(l)
	tookSome, leftSome := len(l.waiting) < waited, len(l.waiting) > 0
	if tookSome && leftSome {
		q.startTimer(l)
	}
	if !leftSome && l.timer != nil {
		l.timer.Stop()
	}
	if l.inFlight > 0 {
		return
	}
	// A timer may fire for a lane that was removed, and another may have its key by then.
	if current := q.lanes[l.key] == l; current {
		delete(q.lanes, l.key)
		q.recent = nil
	}
}

func (q *queue) startDue(l *lane) {
	for q.isDue(l) {
		if appends := l.take(); len(appends) > 0 {
			q.startRequest(l.beginTurn(), appends)
		}
	}
}

// isDue reports whether a lane should start a request now.
func (q *queue) isDue(l *lane) bool {
	if len(l.waiting) == 0 || l.inFlight >= l.limits.requests {
		return false
	}
	if l.key.planned || !l.gathering {
		return true
	}
	if !l.knowsShards() {
		return false
	}
	enoughBytes := l.bytes >= min(gatherBytes, l.limits.bytes)
	fillsRequest := len(l.waiting) >= min(multiStreams, l.limits.appends)
	return enoughBytes || fillsRequest || int64(len(l.waiting)) >= q.enoughCalls()
}

// enoughCalls returns how many queued calls need not wait for more. Few callers are limited by
// latency, and so keep several requests in flight. Many are limited by the cost of a request.
func (q *queue) enoughCalls() int64 {
	calls, scale := q.calls.Load(), 2*q.aloneUpTo
	return calls * calls / (scale * scale)
}

// reroute moves the waiting calls to other lanes if the client has learnt more since they entered.
func (q *queue) reroute(l *lane) {
	now := q.client.routing()
	if now == l.key.routing {
		return
	}
	moved := map[*lane]bool{}
	for _, p := range l.waiting {
		next := q.laneOf(now, p)
		q.enqueue(next, p)
		moved[next] = true
	}
	l.waiting, l.bytes = nil, 0
	for next := range moved {
		q.dispatch(next)
	}
}

// take removes the appends of one request. It omits those whose caller has an error, because that
// has left, or another append of its appendAll has failed.
func (l *lane) take() []*pendingAppend {
	candidates := l.waiting
	if !l.knowsShards() {
		candidates = l.chooseStream()
	}
	n := l.limits.fitting(candidates)
	taken := slices.Clone(l.waiting[:n])
	l.waiting = slices.Delete(l.waiting, 0, n)
	for _, p := range taken {
		l.bytes -= p.bytes
	}
	return slices.DeleteFunc(taken, func(p *pendingAppend) bool { return p.caller.err != nil })
}

// fitting returns how many of the first appends fit one request, and at least one.
func (l limits) fitting(appends []*pendingAppend) int {
	appends = appends[:min(len(appends), multiStreams, l.appends)]
	if len(appends) == 1 {
		return 1 // without reading its payloads
	}
	var size bodySize
	bytes := 0
	for i, p := range appends {
		size, bytes = size.plus(p.size()), bytes+p.bytes
		tooLarge := size.bytes() > proxyBodyBytes || bytes > l.bytes
		if tooLarge || p.owner != appends[0].owner {
			return max(i, 1)
		}
	}
	return len(appends)
}

// chooseStream moves one stream's calls to the front of the lane and returns them. The response
// to their request reports the number of shards. The choice is random, so that a slow shard's
// backlog does not delay that response.
func (l *lane) chooseStream() []*pendingAppend {
	stream, n := l.waiting[rand.N(len(l.waiting))].stream, 0
	for i, p := range l.waiting {
		if p.stream == stream {
			l.waiting[i], l.waiting[n] = l.waiting[n], p
			n++
		}
	}
	return l.waiting[:n]
}

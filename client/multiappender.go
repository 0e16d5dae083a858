package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/segment"
)

const (
	// multiPosts limits the concurrent multi-stream requests, however many owners there are.
	multiPosts = 4
	// maxMultiProducers bounds the streams whose producers are kept between calls, at about 150
	// bytes each.
	maxMultiProducers = 100_000
)

// MultiAppender appends to many streams in few requests. Each append has a producer, as
// with an Appender, so retries store nothing twice. A call may have any size, and is cheapest with
// many rows per stream. It is not safe for concurrent use.
type MultiAppender struct {
	client  *Client
	options AppendOptions
	queue   *queue
	streams map[string]*producer

	keptStreams int            // by forgetProducers
	groups      []*appendGroup // the appends that no call has returned yet, oldest first

	producerPrefix string // random
	producers      uint64 // named so far
	own            int    // streams that got their own producer since ownSince
	ownSince       time.Time
}

// NewMultiAppender returns a MultiAppender. Only Ack and ExactTimes of the options apply.
// With IfLast, Append fails with ErrConfig.
func (c *Client) NewMultiAppender(o AppendOptions) *MultiAppender {
	var id [12]byte
	_, _ = rand.Read(id[:]) // it never fails
	return &MultiAppender{
		client: c, options: AppendOptions{Ack: o.Ack, ExactTimes: o.ExactTimes, IfLast: o.IfLast},
		queue:   newQueue(c, limits{appends: unlimited, bytes: unlimited, requests: multiPosts}),
		streams: map[string]*producer{}, producerPrefix: "m" + base64.RawURLEncoding.EncodeToString(id[:]),
	}
}

// Append appends each stream's rows as Client.Append does. It is atomic for each stream, not
// across streams. It returns the acknowledged appends in order of stream name, even with an error.
// The other streams' rows were not stored, unless the error matches ErrUnknown.
//
// A large call waits for the mirror or the bucket only once. After Send, Append includes Wait.
func (m *MultiAppender) Append(ctx context.Context, rows map[string][]segment.Row) ([]Appended, error) {
	return m.finishCall(ctx, m.sendAndConfirm(ctx, rows))
}

func (m *MultiAppender) sendAndConfirm(ctx context.Context, rows map[string][]segment.Row) error {
	todo, err := m.pending(rows)
	if err != nil {
		return err
	}
	if err := m.chooseProducers(ctx, todo, false); err != nil {
		return err
	}
	large := len(m.nextBatch(todo)) < len(todo) || memoryOf(todo) > multiPosts*proxyBodyBytes
	if err := m.sendAll(ctx, todo, large || len(m.groups) > 0); err != nil {
		return err
	}
	return m.confirmDownTo(ctx, 0)
}

// forgetProducers bounds m.streams. A stream with outstanding appends keeps its producer, whose
// sequence guards their order.
func (m *MultiAppender) forgetProducers() {
	outstanding := map[string]*producer{}
	for _, g := range m.groups {
		for _, p := range g.appends {
			outstanding[p.stream] = p.ofStream
		}
	}
	m.streams, m.keptStreams = outstanding, len(outstanding)
}

// pending validates a call's appends, and returns them in order of stream name.
func (m *MultiAppender) pending(rows map[string][]segment.Row) ([]*pendingAppend, error) {
	if err := m.client.takeLoss(); err != nil {
		return nil, err
	}
	if m.options.IfLast != "" {
		return nil, fmt.Errorf("%w: a MultiAppender does not support IfLast: use Client.Append or an Appender", ErrConfig)
	}
	if len(m.streams) > maxMultiProducers+m.keptStreams {
		m.forgetProducers()
	}
	todo := make([]*pendingAppend, len(rows))
	for i, stream := range slices.Sorted(maps.Keys(rows)) {
		p := &pendingAppend{stream: stream, options: &m.options, rows: rows[stream], source: fromAppender, ofStream: m.streams[stream]}
		if err := m.options.check(stream, p.rows); err != nil {
			return nil, callError(appendOp(stream), false, err)
		}
		if p.ofStream == nil {
			p.ofStream, p.firstOfStream = new(producer), true
			m.streams[stream] = p.ofStream
		}
		p.bytes = dataBytes(p.rows)
		todo[i] = p
	}
	return todo, nil
}

// nextBatch takes enough appends for the concurrent requests, with at most multiStreams for any shard.
func (m *MultiAppender) nextBatch(todo []*pendingAppend) []*pendingAppend {
	todo = todo[:min(len(todo), multiPosts*multiStreams)]
	perShard, shards := map[segment.Shard]int{}, m.client.shards.reportedOrOne()
	for i, p := range todo {
		shard := segment.ShardOf(p.stream, shards)
		if perShard[shard] == multiStreams {
			return todo[:i]
		}
		perShard[shard]++
	}
	return todo
}

// send passes a batch through the queue, each append under its stream's next sequence. later leaves
// them unconfirmed.
func (m *MultiAppender) send(ctx context.Context, batch []*pendingAppend, later bool) error {
	for _, p := range batch {
		p.later = later
		if !p.awaitsOneTimeProducer() {
			m.takeSequence(p)
		}
	}
	err := m.queue.appendAll(ctx, batch)
	for _, p := range batch { // the queue may have named or renamed it
		p.ofStream.Name, p.ofStream.Sequence = p.producer.Name, p.producer.Sequence
	}
	return err
}

// watchForLoss records acknowledged appends. It sorts them by term, so that one read
// checks all appends to a replaced owner.
func (m *MultiAppender) watchForLoss(ctx context.Context, batch []*pendingAppend) {
	slices.SortStableFunc(batch, func(p, q *pendingAppend) int {
		return cmp.Or(cmp.Compare(p.result.Epoch, q.result.Epoch), cmp.Compare(p.result.Term, q.result.Term))
	})
	for _, p := range batch {
		m.client.watchForLoss(ctx, p.ofStream, m.options.Ack, &p.result)
	}
}

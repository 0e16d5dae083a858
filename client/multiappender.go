package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/segment"
)

const (
	// multiStreams is the server's limit for one request.
	multiStreams = 1000
	// multiCost keeps a request's body under 1 MiB, the default limit of common proxies, if its
	// rows are plain lines. headerCost is a stream's header line without the name.
	multiCost  = 1 << 20
	headerCost = 128
	// multiHops is how often an append is sent in a multi-stream request: once, then to its owner.
	multiHops = 2
	// singlePosts limits concurrent single-stream requests.
	singlePosts = 8
)

// MultiAppender appends to many streams in few requests. Each stream has its own producer, as
// with an Appender, so retries store nothing twice. With an older server it sends one request per
// stream. It is not safe for concurrent use.
type MultiAppender struct {
	client  *Client
	options AppendOptions
	streams map[string]*Appender

	shards      uint32 // as last reported by a server
	owners      map[segment.Shard]string
	unsupported map[string]bool // owners without the multi-stream route; "" is the configured URL
}

// pendingAppend is one stream's rows in a call of MultiAppender.Append.
type pendingAppend struct {
	to        *Appender
	rows      []segment.Row
	result    Appended
	uncertain bool // an attempt may have stored the rows
}

// NewMultiAppender returns a MultiAppender. Only Ack and ExactTimes of the options apply.
// With IfLast, Append fails with ErrConfig.
func (c *Client) NewMultiAppender(o AppendOptions) *MultiAppender {
	return &MultiAppender{
		client: c, options: AppendOptions{Ack: o.Ack, ExactTimes: o.ExactTimes, IfLast: o.IfLast}, streams: map[string]*Appender{},
		shards: 1, owners: map[segment.Shard]string{}, unsupported: map[string]bool{},
	}
}

// Append appends each stream's rows as Client.Append does. It is atomic for each stream, not
// across streams. It returns the acknowledged appends in order of stream name, even with an error.
// The other streams' rows were not stored, unless the error matches ErrUnknown.
func (m *MultiAppender) Append(ctx context.Context, rows map[string][]segment.Row) ([]Appended, error) {
	if m.options.IfLast != "" {
		return nil, fmt.Errorf("%w: a MultiAppender does not support IfLast: use Client.Append or an Appender", ErrConfig)
	}
	if len(m.streams) > maxIdle {
		clear(m.streams)
	}
	todo := make([]*pendingAppend, 0, len(rows))
	for _, stream := range slices.Sorted(maps.Keys(rows)) {
		if err := m.options.check(stream, rows[stream]); err != nil {
			return nil, fmt.Errorf("append to %q: %w", stream, err)
		}
		if m.streams[stream] == nil {
			m.streams[stream] = m.client.NewAppender(stream, m.options)
		}
		todo = append(todo, &pendingAppend{to: m.streams[stream], rows: rows[stream]})
	}
	acked := make([]Appended, 0, len(todo))
	// A batch is finished before the next begins, whose producers could otherwise push it out of
	// the shards' deduplication window.
	for batch := range slices.Chunk(todo, multiStreams) {
		err := m.send(ctx, batch)
		for _, p := range batch {
			if p.result.Last != 0 {
				acked = append(acked, p.result)
				p.to.acknowledged(ctx, p.result)
				continue
			}
			p.to.producer = "" // its sequence may or may not be taken
			if p.uncertain && !errors.Is(err, ErrUnknown) {
				err = fmt.Errorf("%w: %w", ErrUnknown, err)
			}
		}
		if err != nil {
			return acked, err
		}
	}
	return acked, nil
}

// send tries multi-stream requests first. What they leave is sent stream by stream, with the same
// producers and sequences, and so gets all the retries and errors of a single append.
func (m *MultiAppender) send(ctx context.Context, batch []*pendingAppend) error {
	for _, p := range batch {
		p.to.advance()
	}
	todo := batch
	for range multiHops {
		byOwner := map[string][]*pendingAppend{}
		for _, p := range todo {
			owner := m.owners[segment.ShardOf(p.to.stream, m.shards)]
			byOwner[owner] = append(byOwner[owner], p)
		}
		todo = nil
		for owner, appends := range byOwner {
			for len(appends) > 0 && !m.unsupported[owner] {
				n := fitting(appends)
				moved, err := m.post(ctx, owner, appends[:n])
				if err != nil {
					return err
				}
				todo, appends = append(todo, moved...), appends[n:]
			}
		}
	}
	return sendSingly(ctx, batch)
}

// fitting is how many of the appends go in the next request, at least one.
func fitting(appends []*pendingAppend) int {
	const rowCost = 8 // keeps a request to half the server's row limit
	cost := 0
	for i, p := range appends {
		cost += headerCost + 2*len(p.to.stream)
		for j := range p.rows {
			cost += rowCost + len(p.rows[j].Payload) + len(p.rows[j].Txn)
		}
		if cost > multiCost {
			return max(i, 1)
		}
	}
	return len(appends)
}

// sendSingly sends the unacknowledged appends, and starts no more after one fails.
func sendSingly(ctx context.Context, batch []*pendingAppend) error {
	var failed atomic.Bool
	var g errgroup.Group
	g.SetLimit(singlePosts)
	for _, p := range batch {
		if p.result.Last != 0 {
			continue
		}
		g.Go(func() (err error) {
			if failed.Load() {
				return nil
			}
			if p.result, err = p.to.send(ctx, p.rows); err != nil {
				p.uncertain = p.uncertain || errors.Is(err, ErrUnknown)
				failed.Store(true)
			}
			p.result.Stream = p.to.stream
			return err
		})
	}
	return g.Wait()
}

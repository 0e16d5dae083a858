package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/segment"
)

const (
	// multiPosts limits concurrent multi-stream requests.
	multiPosts = 4
	// maxMultiProducers bounds the streams whose producers are kept between calls, at about 300
	// bytes each. A new producer costs its shard another table entry.
	maxMultiProducers = 100_000
	// multiHops is how often an append is sent in a multi-stream request: once, then to its owner.
	multiHops = 2
	// singlePosts limits concurrent single-stream requests.
	singlePosts = 8
)

// MultiAppender appends to many streams in few requests. Each stream has its own producer, as
// with an Appender, so retries store nothing twice. With an older server it sends one request per
// stream. A call may have any size, and is cheapest with many rows per stream. It is not safe for
// concurrent use.
type MultiAppender struct {
	client  *Client
	options AppendOptions
	streams map[string]*Appender

	producerPrefix string // random
	producers      uint64 // named so far

	mu          sync.Mutex // guards the fields below while requests are in flight
	shards      uint32     // as last reported by a server
	owners      map[segment.Shard]string
	unsupported map[string]bool // owners without the multi-stream route; "" is the configured URL
}

// pendingAppend is one stream's rows in a call of MultiAppender.Append.
type pendingAppend struct {
	to        *Appender
	rows      []segment.Row
	index     int           // in order of stream name
	shard     segment.Shard // as expected
	result    Appended
	uncertain bool // an attempt may have stored the rows
}

// NewMultiAppender returns a MultiAppender. Only Ack and ExactTimes of the options apply.
// With IfLast, Append fails with ErrConfig.
func (c *Client) NewMultiAppender(o AppendOptions) *MultiAppender {
	var id [12]byte
	_, _ = rand.Read(id[:]) // it never fails
	return &MultiAppender{
		producerPrefix: "m" + base64.RawURLEncoding.EncodeToString(id[:]),
		client:         c, options: AppendOptions{Ack: o.Ack, ExactTimes: o.ExactTimes, IfLast: o.IfLast}, streams: map[string]*Appender{},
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
	if len(m.streams) > maxMultiProducers {
		clear(m.streams)
	}
	todo, err := m.pending(rows)
	if err != nil {
		return nil, err
	}
	acked := make([]Appended, 0, len(todo))
	// A batch is finished before the next begins, whose producers could otherwise push it out of
	// the shards' deduplication window.
	for len(todo) > 0 && err == nil {
		batch := m.nextBatch(todo)
		todo = todo[len(batch):]
		err = m.send(ctx, batch)
		for _, p := range batch {
			if p.result.Last != 0 {
				acked = append(acked, p.result)
				continue
			}
			p.to.producer = "" // its sequence may or may not be taken
			if p.uncertain && !errors.Is(err, ErrUnknown) {
				err = fmt.Errorf("%w: %w", ErrUnknown, err)
			}
		}
		watchForLoss(ctx, batch)
	}
	return acked, err
}

// pending validates a call's appends, and returns them in order of stream name.
func (m *MultiAppender) pending(rows map[string][]segment.Row) ([]*pendingAppend, error) {
	todo := make([]*pendingAppend, len(rows))
	for i, stream := range slices.Sorted(maps.Keys(rows)) {
		p := &pendingAppend{to: m.streams[stream], rows: rows[stream], index: i}
		if err := m.options.check(stream, p.rows); err != nil {
			return nil, fmt.Errorf("append to %q: %w", stream, err)
		}
		if p.to == nil {
			p.to = m.client.NewAppender(stream, m.options)
			m.streams[stream] = p.to
		}
		todo[i] = p
	}
	return todo, nil
}

// watchForLoss records a batch's acknowledged appends. It sorts the batch by term, so that one read
// checks all appends to a replaced owner.
func watchForLoss(ctx context.Context, batch []*pendingAppend) {
	slices.SortStableFunc(batch, func(p, q *pendingAppend) int {
		return cmp.Or(cmp.Compare(p.result.Epoch, q.result.Epoch), cmp.Compare(p.result.Term, q.result.Term))
	})
	for _, p := range batch {
		if p.result.Last != 0 {
			p.to.acknowledged(ctx, p.result)
		}
	}
}

// send tries multi-stream requests first. What they leave is sent stream by stream, with the same
// producers and sequences, and so gets all the retries and errors of a single append.
func (m *MultiAppender) send(ctx context.Context, batch []*pendingAppend) (err error) {
	for _, p := range batch {
		if p.to.producer == "" { // the name is short because it is stored with every append
			m.producers++
			p.to.producer, p.to.sequence = m.producerPrefix+strconv.FormatUint(m.producers, 36), 0
		}
		p.to.advance()
	}
	todo := batch
	for range multiHops {
		todo, err = m.sendTogether(ctx, todo)
		if err != nil {
			return err
		}
	}
	return sendSingly(ctx, batch)
}

// sendTogether sends multi-stream requests, and starts no more after one fails. It returns the
// appends that belong to another owner.
func (m *MultiAppender) sendTogether(ctx context.Context, todo []*pendingAppend) (moved []*pendingAppend, _ error) {
	var failed atomic.Bool
	var g errgroup.Group
	g.SetLimit(multiPosts)
	for owner, appends := range m.byOwner(todo) {
		for len(appends) > 1 {
			r := nextRequest(owner, appends)
			appends = appends[len(r.appends):]
			g.Go(func() error {
				if failed.Load() {
					return nil
				}
				elsewhere, err := m.post(ctx, r)
				if err != nil {
					failed.Store(true)
				}
				m.mu.Lock()
				defer m.mu.Unlock()
				moved = append(moved, elsewhere...)
				return err
			})
		}
	}
	err := g.Wait()
	return moved, err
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

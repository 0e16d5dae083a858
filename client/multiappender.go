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
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/segment"
)

const (
	// multiPosts limits concurrent multi-stream requests.
	multiPosts = 4
	// maxMultiProducers bounds the streams whose producers are kept between calls, at about 300
	// bytes each.
	maxMultiProducers = 100_000
	// singlePosts limits concurrent single-stream requests.
	singlePosts = 8
)

// MultiAppender appends to many streams in few requests. Each append has a producer, as
// with an Appender, so retries store nothing twice. A call may have any size, and is cheapest with
// many rows per stream. It is not safe for concurrent use.
type MultiAppender struct {
	client  *Client
	options AppendOptions
	streams map[string]*Appender

	keptStreams int            // by forgetProducers
	groups      []*appendGroup // the appends that no call has returned yet, oldest first

	producerPrefix string // random
	producers      uint64 // named so far
	own            int    // streams that got their own producer since ownSince
	ownSince       time.Time
}

func (p *pendingAppend) acknowledged() bool { return p.result.Last != 0 && !p.unconfirmed }

// NewMultiAppender returns a MultiAppender. Only Ack and ExactTimes of the options apply.
// With IfLast, Append fails with ErrConfig.
func (c *Client) NewMultiAppender(o AppendOptions) *MultiAppender {
	var id [12]byte
	_, _ = rand.Read(id[:]) // it never fails
	return &MultiAppender{
		producerPrefix: "m" + base64.RawURLEncoding.EncodeToString(id[:]),
		client:         c, options: AppendOptions{Ack: o.Ack, ExactTimes: o.ExactTimes, IfLast: o.IfLast}, streams: map[string]*Appender{},
	}
}

// Append appends each stream's rows as Client.Append does. It is atomic for each stream, not
// across streams. It returns the acknowledged appends in order of stream name, even with an error.
// The other streams' rows were not stored, unless the error matches ErrUnknown.
//
// A large call waits for the mirror or the bucket only once. After Send, Append includes Wait.
func (m *MultiAppender) Append(ctx context.Context, rows map[string][]segment.Row) ([]Appended, error) {
	todo, err := m.pending(rows)
	if err == nil {
		err = m.chooseProducers(ctx, todo, false)
	}
	if err == nil {
		large := len(m.nextBatch(todo)) < len(todo) || memoryOf(todo) > multiPosts*proxyBodyBytes
		err = m.sendAll(ctx, todo, large || len(m.groups) > 0)
	}
	if err == nil {
		err = m.confirmDownTo(ctx, 0)
	}
	return m.finishCall(ctx, err)
}

// forgetProducers bounds m.streams. A stream with outstanding appends keeps its producer, whose
// sequence guards their order.
func (m *MultiAppender) forgetProducers() {
	outstanding := map[string]*Appender{}
	for _, g := range m.groups {
		for _, p := range g.appends {
			outstanding[p.to.stream] = p.to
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
		p := &pendingAppend{to: m.streams[stream], rows: rows[stream], index: i}
		if err := m.options.check(stream, p.rows); err != nil {
			return nil, fmt.Errorf("append to %q: %w", stream, err)
		}
		if p.to == nil {
			p.to, p.firstOfStream = &Appender{client: m.client, stream: stream, options: m.options}, true
			m.streams[stream] = p.to
		}
		p.memory = appendMemory + rowMemory*len(p.rows) + dataBytes(p.rows)
		todo[i] = p
	}
	return todo, nil
}

// watchForLoss records acknowledged appends. It sorts them by term, so that one read
// checks all appends to a replaced owner.
func watchForLoss(ctx context.Context, batch []*pendingAppend) {
	slices.SortStableFunc(batch, func(p, q *pendingAppend) int {
		return cmp.Or(cmp.Compare(p.result.Epoch, q.result.Epoch), cmp.Compare(p.result.Term, q.result.Term))
	})
	for _, p := range batch {
		p.to.acknowledged(ctx, p.result)
	}
}

// send tries multi-stream requests first. What they leave is sent stream by stream, with the same
// producers and sequences, and so gets all the retries and errors of a single append.
func (m *MultiAppender) send(ctx context.Context, batch []*pendingAppend, later bool) error {
	for _, p := range batch {
		if p.later = later; !p.unnamed() {
			m.takeSequence(p)
		}
	}
	if err := m.sendTogether(ctx, batch); err != nil {
		return err
	}
	for _, p := range batch {
		if p.unnamed() { // by itself it takes an entry anyway
			m.takeSequence(p)
		}
	}
	return sendSingly(ctx, batch)
}

// sendTogether sends multi-stream requests, and starts no more after one fails. It leaves out an
// append that would have a request to itself.
func (m *MultiAppender) sendTogether(ctx context.Context, todo []*pendingAppend) error {
	var failed atomic.Bool
	var g errgroup.Group
	g.SetLimit(multiPosts)
	for _, appends := range m.byOwner(todo) {
		for len(appends) > 1 {
			request := nextRequest(appends)
			appends = appends[len(request):]
			m.nameRequest(request)
			g.Go(func() error {
				if failed.Load() || len(request) == 1 {
					return nil
				}
				err := delivery{client: m.client, progress: unobserved{}}.run(ctx, request)
				if err != nil {
					failed.Store(true)
				}
				return err
			})
		}
	}
	return g.Wait()
}

// sendAlone makes a single-stream request. Only one that waits for its acknowledgement may change
// its producer after a gap, because the gap is otherwise an unconfirmed append.
func (p *pendingAppend) sendAlone(ctx context.Context) (err error) {
	if !p.later {
		p.result, err = p.to.send(ctx, p.rows)
		return err
	}
	o := p.to.options
	o.Producer, o.Sequence = p.producer, p.sequence
	q, err := p.to.client.appendCall(p.to.stream, p.rows, o)
	if err != nil {
		return fmt.Errorf("append to %q: %w", p.to.stream, err)
	}
	q.query.Set("confirm", "later")
	got, err := p.to.client.postRows(ctx, q, len(p.rows))
	got.Repeated = false // only this call can have used the sequence
	p.result, p.unconfirmed = got.Appended, got.Pending
	return err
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
			if err = p.sendAlone(ctx); err != nil {
				p.uncertain = p.uncertain || errors.Is(err, ErrUnknown)
				failed.Store(true)
			}
			p.result.Stream = p.to.stream
			return err
		})
	}
	return g.Wait()
}

package client

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/strandline/strandline/internal/streams/namespace"
)

// A stream's own producer takes an entry of the writer's producer window, which later appends reuse.
// Where that would not pay off, an append gets a one-time producer instead. Those of one request share
// one entry per shard, but have no sequence that would keep a stream's unconfirmed appends in order.

const (
	// ownProducers is how many streams get their own producer within ownProducersTime. It is about one
	// percent of what a writer remembers.
	ownProducers     = 50_000
	ownProducersTime = 10 * time.Minute
)

// chooseProducers marks the appends that get a one-time producer. more means that the caller may append
// again before these are acknowledged.
func (m *MultiAppender) chooseProducers(ctx context.Context, todo []*pendingAppend, more bool) error {
	if slices.ContainsFunc(todo, func(p *pendingAppend) bool { return isOneTime(p.ofStream) }) {
		if err := m.confirmDownTo(ctx, 0); err != nil {
			return err
		}
	}
	if time.Since(m.ownSince) >= ownProducersTime {
		m.own, m.ownSince = 0, time.Now()
	}
	for _, p := range todo {
		if isOneTime(p.ofStream) {
			p.ofStream.Retire()
		}
		if p.ofStream.Name != "" {
			continue
		}
		mayRecur := more || !p.firstOfStream
		if mayRecur && m.own < ownProducers {
			m.own++
			continue
		}
		p.source = fromRequest
	}
	return nil
}

func isOneTime(p *producer) bool { return namespace.OneTimeRequest(p.Name) != "" }

// awaitsOneTimeProducer reports whether the append is still to be named by its first request.
func (p *pendingAppend) awaitsOneTimeProducer() bool {
	return p.source == fromRequest && p.producer.Name == ""
}

// takeSequence gives an append its stream's next sequence, under a new producer if the stream has none.
// The names of one MultiAppender differ only in a counter, so that they compress well.
func (m *MultiAppender) takeSequence(p *pendingAppend) {
	if p.ofStream.Name == "" {
		m.producers++
		p.ofStream.Name, p.ofStream.Sequence = m.producerPrefix+strconv.FormatUint(m.producers, 36), 0
	}
	p.ofStream.Advance()
	p.producer = *p.ofStream
}

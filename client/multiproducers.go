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
	if slices.ContainsFunc(todo, func(p *pendingAppend) bool { return p.to.hasOneTimeProducer() }) {
		if err := m.confirmDownTo(ctx, 0); err != nil {
			return err
		}
	}
	if time.Since(m.ownSince) >= ownProducersTime {
		m.own, m.ownSince = 0, time.Now()
	}
	for _, p := range todo {
		if p.to.hasOneTimeProducer() {
			p.to.producer = ""
		}
		if p.to.producer != "" {
			continue
		}
		mayRecur := more || !p.firstOfStream
		if p.oneTime = !mayRecur || m.own >= ownProducers; !p.oneTime {
			m.own++
		}
	}
	return nil
}

func (a *Appender) hasOneTimeProducer() bool { return namespace.OneTimeRequest(a.producer) != "" }

// newName is short, because it is stored with every append.
func (m *MultiAppender) newName() string {
	m.producers++
	return m.producerPrefix + strconv.FormatUint(m.producers, 36)
}

// takeSequence gives an append its stream's next sequence, under a new producer if the stream has none.
func (m *MultiAppender) takeSequence(p *pendingAppend) {
	if p.to.producer == "" {
		p.to.producer, p.to.sequence = m.newName(), 0
	}
	p.to.advance()
	p.producer, p.sequence = p.to.producer, p.to.sequence
}

// unnamed reports whether the append still needs the one-time producer of its first request.
func (p *pendingAppend) unnamed() bool { return p.oneTime && p.producer == "" }

// nameRequest gives the unnamed appends of a request their one-time producers, which they keep in any later one.
func (m *MultiAppender) nameRequest(appends []*pendingAppend) {
	request := m.newName()
	for i, p := range appends {
		if p.unnamed() {
			p.to.producer, p.to.sequence = namespace.OneTimeProducer(request, i), 0
			m.takeSequence(p)
		}
	}
}

package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

// Send asks the server to respond once the rows are on its disk, and confirms many appends later, while
// it sends the next ones. Requests for one stream never overlap, so they arrive in order.
//
// A takeover drops a suffix of a shard's unconfirmed appends. The new owner refuses their successors,
// because their producers' sequences then have a gap. The confirmation tells which appends are gone,
// and they are sent again under their original producers and sequences.

const (
	// maxUnconfirmed is the memory that a MultiAppender keeps, with space for another call like the last.
	// It covers about half a second of a fast load, which is the time of a large upload.
	maxUnconfirmed = 152 << 20
	// groupMemory lets three groups overlap. Smaller ones would be limited by the latency of their uploads.
	groupMemory = 48 << 20
	// Each upload costs the catalog a row per stream, so a group also has groupMemoryPerStream.
	groupMemoryPerStream = 8 << 10
	// The memory of a row and of an append, without payloads.
	rowMemory, appendMemory = 80, 384
	// lastConfirmTime is how long a failed call tries to confirm the appends before the failure.
	lastConfirmTime = 5 * time.Second
)

// Send is Append for bulk loads. It returns before the rows are acknowledged, so that the next call need
// not wait for the mirror or the bucket. Each stream's rows are still stored once and in order, across
// a takeover too. Call Wait after the last Send.
//
// It returns the appends of this and earlier calls that have been acknowledged meanwhile, oldest first.
// Until an append is returned, its rows must not be changed, and readers may not see them. Send waits
// until such rows and another call of this size fit in 152 MiB.
//
// An error ends all outstanding appends. Those that were never returned were not stored, unless the
// error matches ErrUnknown.
func (m *MultiAppender) Send(ctx context.Context, rows map[string][]segment.Row) ([]Appended, error) {
	return m.finishCall(ctx, m.sendUnconfirmed(ctx, rows))
}

func (m *MultiAppender) sendUnconfirmed(ctx context.Context, rows map[string][]segment.Row) error {
	todo, err := m.pending(rows)
	if err != nil {
		return err
	}
	if err := m.chooseProducers(ctx, todo, true); err != nil {
		return err
	}
	if err := m.sendAll(ctx, todo, true); err != nil {
		return err
	}
	return m.confirmDownTo(ctx, max(maxUnconfirmed-memoryOf(todo), 0))
}

// Wait returns the outstanding appends of Send once all are acknowledged. Errors are as for Send.
func (m *MultiAppender) Wait(ctx context.Context) ([]Appended, error) {
	done, err := m.finishCall(ctx, m.confirmDownTo(ctx, 0))
	if err != nil {
		return done, err
	}
	return done, m.client.takeLoss()
}

// sendAll sends a call's appends, and adds them to the groups. later leaves them unconfirmed.
func (m *MultiAppender) sendAll(ctx context.Context, todo []*pendingAppend, later bool) error {
	for len(todo) > 0 {
		batch := m.nextBatch(todo)
		todo = todo[len(batch):]
		m.addToGroup(batch)
		err := m.send(ctx, batch, later)
		if later && errors.Is(err, ErrSequence) {
			err = m.resend(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *MultiAppender) addToGroup(batch []*pendingAppend) {
	if n := len(m.groups); n == 0 || m.groups[n-1].confirmation != nil {
		m.groups = append(m.groups, &appendGroup{})
	}
	g := m.groups[len(m.groups)-1]
	g.appends = append(g.appends, batch...)
	g.memory += memoryOf(batch)
}

func memoryOf(appends []*pendingAppend) (n int) {
	for _, p := range appends {
		n += appendMemory + rowMemory*len(p.rows) + p.bytes
	}
	return n
}

func (g *appendGroup) acknowledged() bool {
	return !slices.ContainsFunc(g.appends, func(p *pendingAppend) bool { return !p.acknowledged() })
}

// confirmDownTo takes the confirmations that have finished, and waits for more while the remaining groups
// take more than limit bytes.
func (m *MultiAppender) confirmDownTo(ctx context.Context, limit int) error {
	held := 0
	for _, g := range m.groups {
		held += g.memory
		full := g.memory >= min(limit, max(groupMemory, groupMemoryPerStream*len(m.streams)))
		if full && !g.acknowledged() {
			g.startConfirming(ctx, m.client, m.options.Ack)
		}
	}
	for _, g := range m.groups {
		if !g.acknowledged() {
			finished := g.confirmation != nil && wakeup.Closed(g.confirmation.done)
			if !finished && held <= limit {
				return nil
			}
			if err := g.awaitConfirmation(ctx, m.client, m.options.Ack); err != nil {
				return err
			}
		}
		if !g.acknowledged() {
			return m.resend(ctx)
		}
		held -= g.memory
	}
	return nil
}

// confirmAll returns the first error, after it has tried every group.
func (m *MultiAppender) confirmAll(ctx context.Context) (first error) {
	for _, g := range m.groups {
		g.startConfirming(ctx, m.client, m.options.Ack)
	}
	for _, g := range m.groups {
		if err := g.awaitConfirmation(ctx, m.client, m.options.Ack); first == nil {
			first = err
		}
	}
	return first
}

// resend confirms all appends, and sends those again that are not stored. It waits for each
// acknowledgement, so that it makes progress whatever the owner is.
func (m *MultiAppender) resend(ctx context.Context) error {
	if err := m.confirmAll(ctx); err != nil {
		return err
	}
	var rounds [][]*pendingAppend // round n has each stream's nth missing append
	missing := map[*producer]int{}
	for _, g := range m.groups {
		for _, p := range g.appends {
			if p.acknowledged() {
				continue
			}
			n := missing[p.ofStream]
			if n == 0 {
				p.ofStream.Name, p.ofStream.Sequence = p.producer.Name, p.producer.Sequence-1
			}
			if n == len(rounds) {
				rounds = append(rounds, nil)
			}
			rounds[n] = append(rounds[n], p)
			missing[p.ofStream]++
		}
	}
	for _, todo := range rounds {
		for len(todo) > 0 {
			batch := m.nextBatch(todo)
			todo = todo[len(batch):]
			if err := m.send(ctx, batch, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// finishCall removes and returns the acknowledged appends. After a failure it drops all others.
func (m *MultiAppender) finishCall(ctx context.Context, failure error) ([]Appended, error) {
	var done []*pendingAppend
	if failure != nil {
		done, failure = m.abandon(ctx, failure)
	}
	for len(m.groups) > 0 && m.groups[0].acknowledged() {
		done = append(done, m.groups[0].appends...)
		m.groups = slices.Delete(m.groups, 0, 1)
	}
	acked := make([]Appended, len(done))
	for i, p := range done {
		acked[i] = p.result
		if p.ofStream.Name == p.producer.Name && isOneTime(p.ofStream) {
			p.ofStream.Retire()
		}
	}
	m.watchForLoss(ctx, done)
	return acked, failure
}

// abandon ends all groups. It returns each stream's appends before its first unacknowledged one.
func (m *MultiAppender) abandon(ctx context.Context, failure error) (done []*pendingAppend, _ error) {
	confirming, cancel := context.WithTimeout(ctx, lastConfirmTime)
	defer cancel()
	_ = m.confirmAll(confirming) // what it leaves unconfirmed is reported as unknown
	failed, unknown := map[*producer]bool{}, false
	for _, g := range m.groups {
		for _, p := range g.appends {
			if p.acknowledged() && !failed[p.ofStream] {
				done = append(done, p)
				continue
			}
			failed[p.ofStream] = true
			p.ofStream.Retire()
			unknown = unknown || p.uncertain || p.hasResult()
		}
	}
	m.groups = nil
	return done, withUnknown(failure, unknown)
}

package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/segment"
)

// lossCheckTime limits how long a check for lost rows delays an acknowledged append.
const lossCheckTime = 10 * time.Second

// shardTerm is one owner's time on a shard. Its unpublished rows can be lost when it ends.
type shardTerm struct {
	epoch segment.Epoch
	shard segment.Shard
	term  segment.Term
}

// before reports whether t has ended if other has begun.
func (t shardTerm) before(other shardTerm) bool {
	return t.epoch < other.epoch || t.epoch == other.epoch && t.shard == other.shard && t.term < other.term
}

// maxAtRisk bounds the streams that are remembered for each term.
const maxAtRisk = 10_000

// lastAppend is a stream's newest acknowledged append in a term.
type lastAppend struct {
	shardTerm
	stream   string
	seq      atomic.Uint64 // of its last row
	reported atomic.Bool
}

func (l *lastAppend) last() segment.Seq { return segment.Seq(l.seq.Load()) }

func (l *lastAppend) token() segment.Token {
	return segment.Token{Epoch: l.epoch, Term: l.term, Seq: l.last()}
}

// previousAppend is a producer's newest acknowledged append. The zero value is none.
type previousAppend struct {
	ofStream *lastAppend // this append, or a later one that is lost whenever this one is
	last     segment.Seq
}

// reassignedBy reports whether another term has given the append's position to the producer's next one.
func (p previousAppend) reassignedBy(next *Appended) bool {
	l := p.ofStream
	return l != nil && l.epoch == next.Epoch && l.shard == next.Shard && l.term != next.Term && next.First <= p.last
}

// reportLoss tells the caller about a lost append once, however often the loss is detected.
func (c *Client) reportLoss(l *lastAppend) {
	if l == nil || l.reported.Swap(true) {
		return
	}
	c.log.Warn("acknowledged rows were lost in a takeover or rebuild", "stream", l.stream, "last", l.token().String())
	if c.cfg.OnLoss != nil {
		c.cfg.OnLoss(l.stream, l.token())
		return
	}
	c.unreported.CompareAndSwap(nil, l)
}

// takeLoss returns an error, once, for the losses that no OnLoss has received. The append that
// revealed them does not fail, because its caller would store its rows again.
func (c *Client) takeLoss() error {
	if c.unreported.Load() == nil {
		return nil
	}
	l := c.unreported.Swap(nil)
	if l == nil {
		return nil
	}
	return fmt.Errorf("%w: a takeover or rebuild lost earlier acknowledged rows of stream %q, up to %s, and possibly of others; "+
		"this call appended nothing and can be repeated; recover them with strandline salvage, or set Config.OnLoss to handle losses yourself",
		ErrDamage, l.stream, l.token())
}

// watchForLoss records a producer's acknowledged append, and detects the loss of earlier ones. A new owner
// that received none of a producer's rows accepts any sequence, so a refusal alone would miss that.
func (c *Client) watchForLoss(ctx context.Context, by *producer, ack Ack, got *Appended) {
	if by.Last.reassignedBy(got) {
		c.reportLoss(by.Last.ofStream)
	}
	if ack == AckShared {
		by.Last = previousAppend{newLastAppend(got.Stream, got), got.Last}
		return
	}
	// Mirrored rows are watched too: they are lost if the catalog loses them and the writer fails.
	ofStream, endedTerms := c.atRisk.add(got.Stream, got)
	by.Last = previousAppend{ofStream, got.Last}
	for _, ended := range endedTerms {
		if err := c.checkForLoss(ctx, ended); err != nil {
			c.log.Warn("cannot check whether acknowledged rows were lost", "err", err)
		}
	}
}

func newLastAppend(stream string, got *Appended) *lastAppend {
	l := &lastAppend{shardTerm: termOf(got), stream: stream}
	l.seq.Store(uint64(got.Last))
	return l
}

// checkForLoss reports those of one term's appends that are not in the log. A term loses only its
// newest rows, so one read after the newest append decides for all streams.
func (c *Client) checkForLoss(ctx context.Context, appends []*lastAppend) error {
	newest := appends[0]
	for _, l := range appends {
		if l.last() > newest.last() {
			newest = l
		}
	}
	ctx, cancel := context.WithTimeout(ctx, lossCheckTime)
	defer cancel()
	position := newest.token()
	err := c.readAfter(ctx, newest.stream, position)
	var p *Problem
	switch {
	case errors.As(err, &p) && p.Forked != nil:
		for _, l := range appends {
			if l.last() >= *p.Forked {
				c.reportLoss(l)
			}
		}
	case err != nil && !errors.Is(err, ErrTrimmed) && !errors.Is(err, ErrDeleted):
		return fmt.Errorf("stream %q up to %s: %w", newest.stream, position, err)
	}
	return nil
}

// readAfter fails with ErrForked if a position is not in the log.
func (c *Client) readAfter(ctx context.Context, stream string, position segment.Token) error {
	_, err := c.do(ctx, &call{
		op: "check for lost rows", method: http.MethodGet, path: "/v1/streams/" + segmentOf(stream) + "/rows",
		query: url.Values{"after": {position.String()}, "limit": {"1"}}, place: c.ownerPlace(stream), repeat: true,
	})
	return err
}

// flushedTerms returns the current terms in a flush's response.
func flushedTerms(a *answer) (terms []shardTerm) {
	var body struct {
		Terms []struct {
			Epoch segment.Epoch
			Shard segment.Shard
			Term  segment.Term
		}
	}
	_ = a.into(&body) // without terms, every append is checked
	for _, t := range body.Terms {
		terms = append(terms, shardTerm{t.Epoch, t.Shard, t.Term})
	}
	return terms
}

// confirmFlushed checks the appends whose term is not known to be current. A new owner confirms a
// flush although it never had their rows.
func (c *Client) confirmFlushed(ctx context.Context, appends map[shardTerm][]*lastAppend, current []shardTerm) error {
	for _, term := range current {
		delete(appends, term)
	}
	var errs []error
	for _, ofTerm := range appends {
		// A token that cannot read has no way to check. It would fail after every clean handover.
		needsReadScope := len(current) > 0 && c.cfg.OnLoss != nil
		if err := c.checkForLoss(ctx, ofTerm); err != nil && (needsReadScope || !errors.Is(err, ErrForbidden)) {
			errs = append(errs, fmt.Errorf("a takeover may have lost acknowledged rows; see strandline status: %w", err))
		}
	}
	return errors.Join(append(errs, c.takeLoss())...)
}

// appendsAtRisk has each stream's last append, for the terms that are not known to have ended.
type appendsAtRisk struct {
	mu    sync.Mutex
	terms map[shardTerm]map[string]*lastAppend
}

// add records an append, and returns its stream's entry. It removes and returns the appends of each
// term that has thereby ended.
func (r *appendsAtRisk) add(stream string, got *Appended) (l *lastAppend, ended [][]*lastAppend) {
	r.mu.Lock()
	defer r.mu.Unlock()
	streams := r.terms[termOf(got)]
	if l = streams[stream]; l != nil {
		l.seq.Store(uint64(max(l.last(), got.Last)))
		return l, nil
	}
	l = newLastAppend(stream, got)
	if streams != nil {
		if len(streams) >= maxAtRisk { // the newest append still reveals any loss
			maps.DeleteFunc(streams, func(_ string, old *lastAppend) bool { return old.last() < l.last() })
		}
		streams[stream] = l
		return l, nil
	}
	for term, streams := range r.terms {
		if l.before(term) { // a replaced owner's late response
			return l, append(ended, []*lastAppend{l})
		}
		if term.before(l.shardTerm) {
			ended = append(ended, slices.Collect(maps.Values(streams)))
			delete(r.terms, term)
		}
	}
	if r.terms == nil {
		r.terms = map[shardTerm]map[string]*lastAppend{}
	}
	r.terms[l.shardTerm] = map[string]*lastAppend{l.stream: l}
	return l, ended
}

// snapshot returns the recorded appends by term.
func (r *appendsAtRisk) snapshot() map[shardTerm][]*lastAppend {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[shardTerm][]*lastAppend, len(r.terms))
	for term, streams := range r.terms {
		all[term] = slices.Collect(maps.Values(streams))
	}
	return all
}

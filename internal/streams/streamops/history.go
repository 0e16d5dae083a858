package streamops

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// history reads the terms of a stream's shards, each at most once. It serves one operation.
type history struct {
	m      *Manager
	stream string
	terms  map[segment.Epoch][]catalog.TermRow
}

func (m *Manager) historyOf(stream string) *history {
	return &history{m: m, stream: stream, terms: map[segment.Epoch][]catalog.TermRow{}}
}

// topology returns nil if the epoch does not exist. Only its shard count is current.
func (m *Manager) topology(ctx context.Context, e segment.Epoch) (*catalog.Topology, error) {
	if cached := m.epochs.Load(); cached != nil {
		if t := catalog.EpochIn(*cached, e); t != nil {
			return t, nil
		}
	}
	epochs, err := m.cat.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	m.epochs.Store(&epochs)
	return catalog.EpochIn(epochs, e), nil
}

// termsIn returns the terms in ascending order, or none if the epoch does not exist.
func (h *history) termsIn(ctx context.Context, e segment.Epoch) ([]catalog.TermRow, error) {
	if terms, read := h.terms[e]; read {
		return terms, nil
	}
	top, err := h.m.topology(ctx, e)
	if top == nil {
		return nil, err
	}
	chain := segment.Chain{Epoch: e, Shard: segment.ShardOf(h.stream, top.Shards)}
	terms, err := h.m.cat.Terms(witness.Reading(ctx, chain), chain)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, fmt.Errorf("read the terms of chain %s: %w", chain, err)
	}
	h.terms[e] = terms
	return terms, nil
}

// check is catalog.CheckToken for a token of the stream.
func (h *history) check(ctx context.Context, tok segment.Token) error {
	terms, err := h.termsIn(ctx, tok.Epoch)
	if err != nil {
		return err
	}
	if _, exists := h.terms[tok.Epoch]; !exists {
		return cmp.Or[error](h.checkUndone(ctx, tok), &catalog.NoPositionError{Token: tok, Never: fmt.Sprintf("there is no epoch %d, see strandline topology show", tok.Epoch)})
	}
	return catalog.CheckToken(terms, tok)
}

// checkUndone is catalog.CheckUndone. The manager's list of epochs may predate a reshard, but not a
// restore, which no process outlives.
func (h *history) checkUndone(ctx context.Context, seen segment.Token) error {
	if _, err := h.m.topology(ctx, seen.Epoch); err != nil {
		return err
	}
	return catalog.CheckUndone(ctx, h.m.cat, *h.m.epochs.Load(), h.stream, seen)
}

// takeover is a term whose owner may have reused seqs, starting at first.
type takeover struct {
	term  segment.Term
	first segment.Seq
}

// takeoversIn leaves out restarts on the same disk, and terms that published nothing. A rebuild
// does not recover owners, so an unknown owner counts as a new one.
func takeoversIn(terms []catalog.TermRow) (out []takeover) {
	var owner segment.UUID
	var end segment.Seq
	for i, t := range terms {
		if i > 0 && t.First == 0 {
			continue
		}
		if i > 0 && (t.Owner != owner || owner == segment.UUID{}) {
			out = append(out, takeover{t.Term, end + 1})
		}
		owner, end = t.Owner, max(end, t.LastSeq)
	}
	return out
}

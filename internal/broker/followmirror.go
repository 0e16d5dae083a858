package broker

import (
	"context"
	"errors"
	"iter"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/segment"
)

// sendWithoutOwner sends the published rows, and then the mirrored ones.
func (f *follower) sendWithoutOwner(ctx context.Context) error {
	chain := f.src.newestChain()
	if f.pos.Epoch > chain.Epoch { // this process has not noticed a reshard
		if newer, err := f.src.chain(ctx, f.pos.Epoch); err == nil {
			chain = newer
		}
	}
	tail := f.mirrored.tail(ctx, chain)
	switch c := f.claim; {
	case c == nil || c.Epoch != chain.Epoch || c.Term != tail.term:
		if published, err := f.resolveClaim(ctx); err != nil || !published {
			return err // the chain's owner has not published as far as this follower has read
		}
	case c.Seq < tail.absorbed:
		f.claim = nil
	}
	if f.claim == nil {
		f.tipAfter = tail.absorbPoll
		if err := f.sendPublished(ctx, false); err != nil {
			return err
		}
	} else if err := f.pollDeleted(ctx, f.tips.get, tail.absorbPoll); err != nil {
		return err
	}
	if tail.absorbed < tail.next && f.pos.Less(tail.pos(tail.next)) {
		if err := f.checkSameStream(ctx, &tail); err != nil {
			return err
		}
		if err := f.sendMirrored(ctx, &tail); err != nil {
			return err
		}
	}
	return tail.err
}

// sendMirrored continues a follower that has all rows before tail.absorbed.
func (f *follower) sendMirrored(ctx context.Context, tail *mirrorTail) error {
	f.pos = segment.Later(f.pos, tail.pos(tail.absorbed))
	defer func() {
		// Mirrored rows are lost only with the catalog or by an operator's decision. This shows it.
		f.claim = &segment.Token{Epoch: tail.chain.Epoch, Term: tail.term, Seq: f.pos.Seq - 1}
	}()
	if first := tail.pos(tail.first); f.pos.Less(first) {
		release, err := f.AdmitRead(ctx)
		if err != nil {
			return err
		}
		err = f.sendIn(ctx, tail.term, f.src.published(ctx, f.pos, first, f.since))
		if release(); err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return err
		}
		f.pos = first
	}
	trims := f.rows.NewTrimFilter(tail.chain)
	trims.Strict = f.src.failsOnTrim()
	if tail.liveAt.After(f.began) {
		trims.LiveAt = tail.liveAt
	}
	if err := f.sendIn(ctx, tail.term, trims.Apply(ctx, tail.rows(f.src.stream(), f.pos.Seq))); err != nil {
		return err
	}
	f.pos = tail.pos(tail.next)
	return nil
}

// sendIn sends rows with the tokens of a term.
func (f *follower) sendIn(ctx context.Context, term segment.Term, rows iter.Seq2[coldload.ShardRow, error]) (err error) {
	row := Row{Term: term}
	for row.ShardRow, err = range rows {
		if err != nil {
			return err
		}
		if err := f.sendRow(ctx, &row); err != nil {
			return err
		}
	}
	return nil
}

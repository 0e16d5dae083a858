package broker

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// PullConsumer yields up to limit rows after a consumer's cursor, and creates the consumer if
// necessary. The cursor does not move, unless only deleted or aborted rows follow it. If there is no row, it
// waits for one up to wait.
func (s *Session) PullConsumer(ctx context.Context, ref ShardRef, name string, limit int, wait time.Duration) iter.Seq2[Row, error] {
	if err := s.Authorize(access.Read); err != nil {
		return failed(err)
	}
	c, open := s.Chain(ref), new(chainread.OpenTransaction)
	return waitingPull{
		Session: s, of: chainread.Selection{Chain: c}, open: open,
		pull: func() iter.Seq2[Row, error] { return s.pullConsumer(ctx, ref, name, limit, open) },
		// Another shard is delivering an earlier epoch.
		pollsCatalog: func() bool { return s.spansEpochs(ref) && !s.caughtUp(c, name) },
	}.rows(ctx, wait)
}

func (s *Session) pullConsumer(ctx context.Context, ref ShardRef, name string, limit int, open *chainread.OpenTransaction) iter.Seq2[Row, error] {
	if err := s.Authorize(access.Read); err != nil {
		return failed(err)
	}
	return func(yield func(Row, error) bool) {
		p := &consumerPull{epoch: s.epoch, ref: ref, chain: s.Chain(ref), name: name, limit: limit, yield: yield, open: open}
		if s.lacksConsumer(ctx, p.chain, name) {
			defer s.recordIfCreated(ctx, p.chain, name)
		}
		if err := p.run(ctx); err != nil {
			yield(Row{}, err)
		}
	}
}

// lacksConsumer reports whether a pull would create a consumer that must be recorded.
func (s *Session) lacksConsumer(ctx context.Context, c segment.Chain, name string) bool {
	log := s.LogOf(c)
	if s.events == nil || !log.Exists() || s.deliveries.get(c, name).pulled == log.term {
		return false
	}
	_, err := s.consumer(ctx, c, name)
	return errors.Is(err, localtier.ErrNoConsumer)
}

// recordIfCreated follows a pull, which can create its consumer even if it fails.
func (s *Session) recordIfCreated(ctx context.Context, c segment.Chain, name string) {
	if _, err := s.consumer(context.WithoutCancel(ctx), c, name); err == nil {
		_ = s.record(ctx, consumerEvent(eventConsumerCreate, c, name, "created"), nil) // it returns its last argument
	}
}

// consumerPull is one call of PullConsumer.
type consumerPull struct {
	*epoch
	ref   ShardRef
	chain segment.Chain
	name  string
	limit int
	yield func(Row, error) bool
	sent  int

	open *chainread.OpenTransaction
}

func (p *consumerPull) run(ctx context.Context) error {
	if finished, err := p.pullBacklog(ctx); !finished || err != nil {
		return err
	}
	c := p.chain
	if !p.writes(c) {
		k, err := p.consumer(ctx, c, p.name)
		if err != nil {
			return err
		}
		term, err := p.rows.AbsorbedTerm(ctx, c)
		if err != nil {
			return err
		}
		return p.send(p.coldPull(ctx, c, k), term)
	}
	rows, err := p.writer.Pull(ctx, c.Shard, p.name, p.limit)
	inTransaction := func(row localtier.ShardRow) bool { return records.TransactionIn(row.Txn) != 0 }
	if _, notLocal := errors.AsType[*localtier.NotLocalError](err); notLocal || slices.ContainsFunc(rows, inTransaction) {
		// Pull has created the consumer. The rows before the local ones are in the bucket.
		k, err := p.consumer(ctx, c, p.name)
		if err != nil {
			return err
		}
		return p.send(p.deliveries.track(c, c, p.name, p.coldPull(ctx, c, k)), p.LogOf(c).term)
	}
	if err != nil {
		return err
	}
	return p.send(p.deliveries.track(c, c, p.name, func(yield func(coldload.ShardRow, error) bool) {
		for _, row := range rows {
			if !yield(coldload.ShardRow{Stream: row.Stream, Epoch: c.Epoch, Row: row.Row}, nil) {
				return
			}
		}
	}), p.LogOf(c).term)
}

func (p *consumerPull) send(rows iter.Seq2[coldload.ShardRow, error], term segment.Term) error {
	for row, err := range rows {
		if err != nil {
			return err
		}
		if p.sent == 0 && row.Epoch == p.chain.Epoch {
			p.deliveries.update(p.chain, p.name, func(d *delivered) { d.pulled = term })
		}
		if p.sent++; !p.yield(Row{ShardRow: row, Term: term}, nil) {
			break
		}
	}
	return nil
}

// pullBacklog sends rows of an earlier epoch, unless the consumer has finished them all.
func (p *consumerPull) pullBacklog(ctx context.Context) (finished bool, err error) {
	c := p.chain
	if !p.spansEpochs(p.ref) || p.caughtUp(c, p.name) {
		return true, nil
	}
	if uint32(c.Shard) < p.shards {
		if _, err = p.consumer(ctx, c, p.name); errors.Is(err, localtier.ErrNoConsumer) {
			_, err = p.createFromOldest(ctx, c, p.name)
		}
		if err != nil {
			return false, err
		}
	}
	plan, err := p.backlogOf(ctx, c)
	if err != nil {
		return false, err
	}
	for i := range plan.Chains {
		if finished, err := p.pullClosed(ctx, &plan.Chains[i]); !finished || err != nil {
			return false, err
		}
	}
	term := p.LogOf(c).term
	p.deliveries.update(c, p.name, func(d *delivered) { d.caughtUp = term })
	return true, nil
}

// pullClosed sends a closed chain's unread rows, unless another shard is delivering them.
func (p *consumerPull) pullClosed(ctx context.Context, closed *catalog.ChainRow) (finished bool, err error) {
	k := localtier.ConsumerStatus{Name: p.name}
	if k.Cursor, k.Lag, _ = cursorInChain(closed, k.Name); k.Lag == 0 {
		return true, nil
	}
	if claimed, err := p.claimDrain(ctx, closed.Chain, k.Name, p.chain.Shard); !claimed || err != nil {
		return false, err
	}
	term := closed.LastTerm
	if closed.Shard != p.chain.Shard {
		term = term.WithShard(closed.Shard)
	}
	if err := p.send(p.deliveries.track(p.chain, closed.Chain, k.Name, p.coldPull(ctx, closed.Chain, k)), term); err != nil || p.sent > 0 || p.open.Transaction != 0 {
		return false, err
	}
	p.releaseDrain(ctx, closed.Chain, k.Name)
	return true, nil
}

// coldPull yields a page that starts in the bucket, or has rows of Kafka transactions.
func (p *consumerPull) coldPull(ctx context.Context, c segment.Chain, k localtier.ConsumerStatus) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		empty := true
		*p.open = chainread.OpenTransaction{}
		unread := Range{From: segment.Pos{Epoch: c.Epoch, Seq: k.Cursor + 1}, Limit: p.limit}
		for row, err := range p.localView().Rows(ctx, chainread.Query{Chain: c, Range: unread, Local: true, OnOpen: func(o chainread.OpenTransaction) { *p.open = o }}) {
			if empty = false; !yield(row.ShardRow, err) {
				return
			}
		}
		if p.open.Transaction != 0 {
			k.Lag = min(k.Lag, uint64(p.open.At.Seq-1-k.Cursor))
		}
		if !empty || k.Lag == 0 {
			return
		}
		// The response is correct without it, and a reader's catalog may be read-only.
		if err := p.skipDeleted(ctx, c, k); err != nil {
			p.opts.Logger.WarnContext(ctx, "could not move a consumer past deleted rows", "chain", c.String(), "consumer", k.Name, "err", err)
		}
	}
}

// skipTime limits how long an empty pull waits for the upload that a minimum acknowledgement requires.
const skipTime = 2 * time.Second

// skipDeleted acknowledges the rows that k was lagging by, all of which are deleted or aborted. The
// consumer has no row to acknowledge them with, and would block retention.
func (e *epoch) skipDeleted(ctx context.Context, c segment.Chain, k localtier.ConsumerStatus) error {
	now, err := e.consumer(ctx, c, k.Name)
	if err != nil || now.Cursor != k.Cursor {
		return err
	}
	last := k.Cursor + segment.Seq(k.Lag)
	if e.writes(c) {
		ctx, cancel := context.WithTimeout(ctx, e.Delays().ForBoth(skipTime))
		defer cancel()
		_, err = e.writer.Ack(ctx, c.Shard, k.Name, last)
	} else if e.role != RoleReader {
		_, err = e.catalog.AckClosed(ctx, c, k.Name, last)
	}
	return err
}

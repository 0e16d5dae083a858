package broker

import (
	"context"
	"fmt"
	"iter"
	"sync"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// checkBareAck refuses a seq without an epoch that may name a row from before a reshard. Seqs
// restart in each epoch, so applying it to c would acknowledge rows that were never delivered.
func (e *epoch) checkBareAck(ctx context.Context, c segment.Chain, name string, seq segment.Seq) error {
	if c.Epoch <= 1 || seq == 0 {
		return nil
	}
	current, err := e.consumer(ctx, c, name)
	if err != nil {
		return err
	}
	sent := e.deliveries.get(c, name)
	delivered := seq <= current.Cursor || sent.from == c && seq <= sent.seq
	if delivered && e.caughtUp(c, name) {
		return nil
	}
	plan, err := e.backlogOf(ctx, c)
	if err != nil {
		return err
	}
	for _, row := range plan.Chains {
		cursor, _, exists := cursorInChain(&row, name)
		// If the old row is already acknowledged, this may still be a retry of that request.
		if exists && seq < row.NextSeq && (seq > cursor || !delivered) {
			return fmt.Errorf("%w: seq %d is ambiguous: consumer %q reads shard %d in epochs %d and %d; nothing was acknowledged: give the row's token, or its epoch with --epoch (HTTP: ?epoch=)",
				ErrInvalid, seq, name, c.Shard, row.Epoch, c.Epoch)
		}
	}
	return nil
}

// checkAckAfterTakeover refuses a position without a term that may name a row of a replaced owner.
func (e *epoch) checkAckAfterTakeover(ctx context.Context, c segment.Chain, name string, row Position) error {
	if row.Token != nil || !e.writes(c) {
		return nil
	}
	pulled := e.deliveries.get(c, name).pulled
	if term := e.LogOf(c).term; term <= 1 || pulled == term {
		return nil
	}
	k, err := e.consumer(ctx, c, name)
	if err != nil || row.Seq <= k.Cursor {
		return err
	}
	terms, err := e.catalog.Terms(ctx, c)
	if err != nil {
		return fmt.Errorf("read the terms of chain %s: %w", c, err)
	}
	return streamops.BareAck{
		Name: name, Next: segment.Pos{Epoch: c.Epoch, Seq: k.Cursor + 1}, Last: segment.Pos{Epoch: c.Epoch, Seq: row.Seq},
		Pulled: pulled, LocalEnd: k.Cursor + segment.Seq(k.Lag),
	}.Check(ctx, e.catalog, terms)
}

// deliveries records the highest seq that this process has sent to each consumer. Forgetting an
// entry is safe: it can only cause a bare seq to be refused.
type deliveries struct {
	mu   sync.Mutex
	seqs map[consumerKey]delivered
}

type consumerKey struct {
	chain segment.Chain
	name  string
}

// maxDeliveries keeps the table to a few megabytes.
const maxDeliveries = 100_000

// delivered is what pulls from one shard have returned to a consumer.
type delivered struct {
	from     segment.Chain // of the latest rows
	seq      segment.Seq
	caughtUp segment.Term // the owner's term when no earlier epoch had rows left
	pulled   segment.Term // the owner's term at the creation, or at the latest pull with rows of this chain
}

func (d *deliveries) get(c segment.Chain, name string) delivered {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seqs[consumerKey{c, name}]
}

func (d *deliveries) update(c segment.Chain, name string, change func(*delivered)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.seqs == nil || len(d.seqs) > maxDeliveries {
		d.seqs = map[consumerKey]delivered{}
	}
	entry := d.seqs[consumerKey{c, name}]
	change(&entry)
	d.seqs[consumerKey{c, name}] = entry
}

// track records each row before it is sent, since a client may acknowledge it mid-response.
func (d *deliveries) track(c, from segment.Chain, name string, rows iter.Seq2[coldload.ShardRow, error]) iter.Seq2[coldload.ShardRow, error] {
	if c.Epoch <= 1 {
		return rows
	}
	return func(yield func(coldload.ShardRow, error) bool) {
		for row, err := range rows {
			if err == nil {
				d.update(c, name, func(sent *delivered) {
					if sent.from != from || sent.seq < row.Seq {
						sent.from, sent.seq = from, row.Seq
					}
				})
			}
			if !yield(row, err) {
				return
			}
		}
	}
}

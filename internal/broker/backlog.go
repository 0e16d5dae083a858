package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A consumer request that names no epoch also covers the chains that precede its shard.

// drainLease is how long a closed chain stays with the shard that last pulled from it.
const drainLease = 30 * time.Second

func (e *epoch) backlogOf(ctx context.Context, c segment.Chain) (BacklogPlan, error) {
	rows, err := e.catalog.Chains(ctx)
	return PlanBacklog(rows, c), err
}

// spansEpochs reports whether earlier epochs are part of a consumer request.
func (e *epoch) spansEpochs(ref ShardRef) bool {
	return e.number > 1 && e.writer != nil && ref.Epoch == 0
}

// addBacklog adds the unread rows of earlier epochs to the consumers' lag.
func (e *epoch) addBacklog(ctx context.Context, ref ShardRef, consumers ...*localtier.ConsumerStatus) error {
	c := e.Chain(ref)
	unfinished := func(k *localtier.ConsumerStatus) bool { return !e.caughtUp(c, k.Name) }
	if !e.spansEpochs(ref) || !slices.ContainsFunc(consumers, unfinished) {
		return nil
	}
	plan, err := e.backlogOf(ctx, c)
	for _, k := range consumers {
		k.Lag += plan.Lag(k.Name)
	}
	return err
}

// caughtUp reports whether this owner has seen the consumer finish all earlier epochs.
func (e *epoch) caughtUp(c segment.Chain, name string) bool {
	term := e.deliveries.get(c, name).caughtUp
	return term != 0 && term == e.LogOf(c).term
}

func drainKey(closed segment.Chain, name string) string {
	return statetable.Drain + closed.String() + "/" + url.PathEscape(name) + "/"
}

// claimDrain lets one shard at a time deliver a closed chain, so that the workers of a split
// shard do not all process its rows. A lost claim causes only redelivery.
func (e *epoch) claimDrain(ctx context.Context, closed segment.Chain, name string, shard segment.Shard) (bool, error) {
	claim := catalog.StateChange{Key: drainKey(closed, name), Value: strconv.AppendUint(nil, uint64(shard), 10)}
	page, err := e.catalog.ListState(ctx, claim.Key, "", 1)
	switch {
	case err != nil:
		return false, err
	case len(page.Records) == 0:
	case bytes.Equal(page.Records[0].Value, claim.Value):
		claim.Expect = catalog.AnyVersion
	case page.Now.Sub(page.Records[0].Updated).Abs() < drainLease:
		return false, nil
	default:
		claim.Expect = page.Records[0].Version
	}
	switch _, err := e.catalog.UpdateState(ctx, claim); {
	case errors.Is(err, catalog.ErrConflict):
		return false, nil
	case err != nil:
		return false, err
	}
	return true, nil
}

// releaseDrain is best effort, because a claim expires anyway.
func (e *epoch) releaseDrain(ctx context.Context, closed segment.Chain, name string) {
	_, _ = e.catalog.UpdateState(ctx, catalog.StateChange{Key: drainKey(closed, name), Expect: catalog.AnyVersion, Delete: true})
}

func (e *epoch) setClosed(ctx context.Context, closed segment.Chain, name string, exists bool) error {
	_, err := e.catalog.SetClosedConsumer(ctx, closed, name, exists)
	if err == nil && !exists {
		e.releaseDrain(ctx, closed, name)
	}
	return err
}

// createFromOldest creates a consumer in every epoch that has rows of the shard. The open epoch
// comes last, so that a retry completes an interrupted attempt.
func (e *epoch) createFromOldest(ctx context.Context, c segment.Chain, name string) (k localtier.ConsumerStatus, err error) {
	if err := segment.CheckConsumer(name); err != nil {
		return k, fmt.Errorf("consumer: %w", err)
	}
	plan, err := e.backlogOf(ctx, c)
	if err != nil {
		return k, err
	}
	live := slices.DeleteFunc(plan.Chains, func(row catalog.ChainRow) bool { return row.WatermarkSeq+1 >= row.NextSeq })
	for i := range live {
		if err := e.setClosed(ctx, live[i].Chain, name, true); err != nil {
			return k, err
		}
	}
	if k, err = e.writer.CreateConsumer(ctx, c.Shard, name, 0); err != nil || len(live) == 0 {
		return k, err
	}
	return k, e.writer.Flush(ctx) // other shards learn from the catalog who needs those chains
}

// removeFromBacklog removes a consumer from the closed chains that no other shard reads for it,
// where it would block retention. It follows the removal from c.
func (e *epoch) removeFromBacklog(ctx context.Context, c segment.Chain, name string) (removed bool, err error) {
	has := func(row catalog.ChainRow) bool {
		_, _, exists := cursorInChain(&row, name)
		return exists
	}
	plan, err := e.backlogOf(ctx, c)
	if err != nil || !slices.ContainsFunc(plan.Chains, has) {
		return false, err
	}
	// Publish first: of concurrent removals, the last one then sees all others.
	if err := e.writer.Flush(ctx); err != nil {
		return false, err
	}
	if plan, err = e.backlogOf(ctx, c); err != nil {
		return false, err
	}
	for _, row := range plan.Chains {
		if has(row) && len(plan.OtherReaders(row.Chain, name)) == 0 {
			if err := e.setClosed(ctx, row.Chain, name, false); err != nil {
				return removed, err
			}
			removed = true
		}
	}
	return removed, nil
}

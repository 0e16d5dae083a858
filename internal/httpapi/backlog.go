package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/backlog"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A consumer request that names no epoch also covers the chains that precede its shard.

// drainLease is how long a closed chain stays with the shard that last pulled from it.
const drainLease = 30 * time.Second

// spansEpochs reports whether earlier epochs are part of a consumer request.
func (s *server) spansEpochs(r *http.Request) bool {
	return s.Epoch > 1 && s.Writer != nil && r.URL.Query().Get("epoch") == ""
}

func (s *server) backlogOf(ctx context.Context, c segment.Chain) (backlog.Plan, error) {
	rows, err := s.Catalog.Chains(ctx)
	return backlog.For(rows, c), err
}

// addBacklog adds the unread rows of earlier epochs to the consumers' lag.
func (s *server) addBacklog(r *http.Request, c segment.Chain, consumers ...*localtier.ConsumerStatus) error {
	unfinished := func(k *localtier.ConsumerStatus) bool { return !s.caughtUp(c, k.Name) }
	if !s.spansEpochs(r) || !slices.ContainsFunc(consumers, unfinished) {
		return nil
	}
	plan, err := s.backlogOf(r.Context(), c)
	for _, k := range consumers {
		k.Lag += plan.Lag(k.Name)
	}
	return err
}

// caughtUp reports whether this owner has seen the consumer finish all earlier epochs.
func (s *server) caughtUp(c segment.Chain, name string) bool {
	term := s.deliveries.get(c, name).caughtUp
	return term != 0 && term == s.term(c)
}

// pullBacklog responds with rows of an earlier epoch, unless the consumer has finished them.
func (s *server) pullBacklog(w http.ResponseWriter, r *http.Request, c segment.Chain, limit int) (responded bool, err error) {
	ctx, name := r.Context(), r.PathValue("name")
	if !s.spansEpochs(r) || s.caughtUp(c, name) {
		return false, nil
	}
	if uint32(c.Shard) < s.Shards {
		if _, err = s.consumer(ctx, c, name); errors.Is(err, localtier.ErrNoConsumer) {
			_, err = s.createFromOldest(ctx, c, name)
		}
		if err != nil {
			return false, err
		}
	}
	plan, err := s.backlogOf(ctx, c)
	if err != nil {
		return false, err
	}
	for i := range plan.Chains {
		if responded, err := s.pullClosed(w, r, c, &plan.Chains[i], limit); responded || err != nil {
			return responded, err
		}
	}
	term := s.term(c)
	s.deliveries.update(c, name, func(d *delivered) { d.caughtUp = term })
	return false, nil
}

// pullClosed responds to a pull of c from a closed chain, if that has unread live rows.
func (s *server) pullClosed(w http.ResponseWriter, r *http.Request, c segment.Chain, closed *catalog.ChainRow, limit int) (responded bool, err error) {
	ctx, k := r.Context(), localtier.ConsumerStatus{Name: r.PathValue("name")}
	if k.Cursor, k.Lag, _ = backlog.Cursor(closed, k.Name); k.Lag == 0 {
		return false, nil
	}
	switch mine, err := s.claimDrain(ctx, closed.Chain, k.Name, c.Shard); {
	case err != nil:
		return false, err
	case !mine:
		s.stream(w, r, limit, rowSeq{rows: func(func(coldload.ShardRow, error) bool) {}})
		return true, nil
	}
	next, stop := iter.Pull2(s.coldPull(ctx, closed.Chain, k, limit))
	defer stop()
	row, err, more := next()
	if !more {
		s.releaseDrain(ctx, closed.Chain, k.Name)
		return false, nil
	}
	term := closed.LastTerm
	if closed.Shard != c.Shard {
		term = term.WithShard(closed.Shard)
	}
	s.stream(w, r, limit, rowSeq{term: term, rows: s.deliveries.track(c, closed.Chain, k.Name, func(yield func(coldload.ShardRow, error) bool) {
		for more && yield(row, err) {
			row, err, more = next()
		}
	})})
	return true, nil
}

func drainKey(closed segment.Chain, name string) string {
	return "drain/" + closed.String() + "/" + url.PathEscape(name) + "/"
}

// claimDrain lets one shard at a time deliver a closed chain, so that the workers of a split
// shard do not all process its rows. A lost claim causes only redelivery.
func (s *server) claimDrain(ctx context.Context, closed segment.Chain, name string, shard segment.Shard) (bool, error) {
	state := catalog.StateOf(s.Catalog)
	claim := catalog.StateChange{Key: drainKey(closed, name), Value: strconv.AppendUint(nil, uint64(shard), 10)}
	page, err := state.ListState(ctx, claim.Key, "", 1)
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
	switch _, err := state.UpdateState(ctx, claim); {
	case errors.Is(err, catalog.ErrConflict):
		return false, nil
	case err != nil && !errors.Is(err, catalog.ErrNoState):
		return false, err
	}
	return true, nil
}

// releaseDrain is best effort, because a claim expires anyway.
func (s *server) releaseDrain(ctx context.Context, closed segment.Chain, name string) {
	_, _ = catalog.StateOf(s.Catalog).UpdateState(ctx, catalog.StateChange{Key: drainKey(closed, name), Expect: catalog.AnyVersion, Delete: true})
}

func (s *server) setClosed(ctx context.Context, closed segment.Chain, name string, exists bool) error {
	cat, ok := s.Catalog.(catalog.ClosedConsumers)
	if !ok {
		return fmt.Errorf("change the consumers of closed chain %s: %w", closed, errors.ErrUnsupported)
	}
	_, err := cat.SetClosedConsumer(ctx, closed, name, exists)
	if err == nil && !exists {
		s.releaseDrain(ctx, closed, name)
	}
	return err
}

// createFromOldest creates a consumer in every epoch that has rows of the shard. The open epoch
// comes last, so that a retry completes an interrupted attempt.
func (s *server) createFromOldest(ctx context.Context, c segment.Chain, name string) (k localtier.ConsumerStatus, err error) {
	if err := segment.CheckConsumer(name); err != nil {
		return k, fmt.Errorf("consumer: %w", err)
	}
	plan, err := s.backlogOf(ctx, c)
	if err != nil {
		return k, err
	}
	live := slices.DeleteFunc(plan.Chains, func(row catalog.ChainRow) bool { return row.WatermarkSeq+1 >= row.NextSeq })
	for i := range live {
		if err := s.setClosed(ctx, live[i].Chain, name, true); err != nil {
			return k, err
		}
	}
	if k, err = s.Writer.CreateConsumer(ctx, c.Shard, name, 0); err != nil || len(live) == 0 {
		return k, err
	}
	return k, s.Writer.Flush(ctx) // other shards learn from the catalog who needs those chains
}

// removeFromBacklog removes a consumer from the closed chains that no other shard reads for it,
// where it would block retention. It follows the removal from c.
func (s *server) removeFromBacklog(ctx context.Context, c segment.Chain, name string) (removed bool, err error) {
	has := func(row catalog.ChainRow) bool {
		_, _, exists := backlog.Cursor(&row, name)
		return exists
	}
	plan, err := s.backlogOf(ctx, c)
	if err != nil || !slices.ContainsFunc(plan.Chains, has) {
		return false, err
	}
	// Publish first: of concurrent removals, the last one then sees all others.
	if err := s.Writer.Flush(ctx); err != nil {
		return false, err
	}
	if plan, err = s.backlogOf(ctx, c); err != nil {
		return false, err
	}
	for _, row := range plan.Chains {
		if has(row) && len(plan.OtherReaders(row.Chain, name)) == 0 {
			if err := s.setClosed(ctx, row.Chain, name, false); err != nil {
				return removed, err
			}
			removed = true
		}
	}
	return removed, nil
}

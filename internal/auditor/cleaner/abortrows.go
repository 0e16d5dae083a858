package cleaner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// searchWindows is how many copy windows a round waits for a copy to go. The next round then takes
// over its aborts, so that one untracked object does not hold up all others.
const searchWindows = 20

// clockCorrection is how far the catalog's clock may have been set back since a transaction began.
const clockCorrection = time.Hour

// eachBatch visits the partitions that can have aborted rows, by shard. Those rows are after
// Partition.After, and up to Partition.Through.
func (r *abortRound) eachBatch(ctx context.Context, skip map[string]bool, visit func(*shardPass) error) error {
	if err := r.loadAborts(ctx); err != nil {
		return err
	}
	aborted := func(_ segment.Epoch, row *segment.Row) bool { return r.numbers[transactionOf(row)] }
	shards := map[segment.Shard][]*candidate{}
	for _, stream := range slices.Sorted(maps.Keys(r.after)) {
		p, shard := &candidate{partitionMemory: new(partitionMemory), dead: aborted}, segment.Shard(0)
		p.Stream.Name, p.After, p.Reason = stream, r.after[stream], ByAbort
		for _, c := range r.chainsOf(stream) {
			if shard = c.Shard; r.Ends[c.String()] > 1 {
				p.Through = segment.Pos{Epoch: c.Epoch, Seq: r.Ends[c.String()] - 1}
			}
		}
		if p.After.Less(p.Through) && !skip[stream] {
			shards[shard] = append(shards[shard], p)
		}
	}
	for _, shard := range slices.Sorted(maps.Keys(shards)) {
		for page := range slices.Chunk(shards[shard], planPartitions) {
			if err := visit(&shardPass{pass: r.pass, id: fmt.Sprint("shard ", shard), partitions: page, timing: r.timing}); err != nil {
				return err
			}
			clear(page) // frees the plans
		}
	}
	return nil
}

// rewriteAborted reports whether no ref serves an aborted row any more.
func (r *abortRound) rewriteAborted(ctx context.Context) (done bool, _ error) {
	m := &r.memory.aborts
	if !m.since.Equal(r.Since) {
		m.rewritten, m.since = map[string]bool{}, r.Since
	}
	done = true
	var failure error
	err := r.eachBatch(ctx, m.rewritten, func(s *shardPass) error {
		if err := r.rewriteBatch(ctx, s); err != nil {
			return err
		}
		for _, p := range s.partitions {
			m.rewritten[p.Stream.Name], done = p.Err == nil, done && p.Err == nil
			if p.Err != nil && !txn.Outdated(p.Err) && ctx.Err() == nil {
				failure = fmt.Errorf("clean stream %q: %w", p.Stream.Name, p.Err)
				r.host.CheckForLoss(ctx, failure)
			}
		}
		return nil
	})
	r.Cleaned = r.Clock() // in case the catalog's clock is behind the bucket's
	return done, cmp.Or(err, failure)
}

// rewriteBatch sets the Err of each partition that has to be tried again.
func (r *abortRound) rewriteBatch(ctx context.Context, s *shardPass) error {
	if err := s.removeDead(ctx); err != nil {
		return err
	}
	lost := map[string]bool{}
	for _, p := range s.partitions {
		if p.Err != nil {
			if r.isDamaged(p) {
				r.host.CheckForLoss(ctx, p.Err)
				lost[p.Stream.Name], p.Err = true, nil
			}
			continue
		}
		if r.host.Count("aborted rows removed", p.DeadRows()); p.missesRows(p.Through) {
			lost[p.Stream.Name] = true
		}
	}
	if len(lost) == 0 {
		return nil
	}
	_, err := r.changeAborts(ctx, lost, true, (*txn.Update).MakeVoid) // those rows could be restored
	return err
}

// isDamaged reports whether a damaged object has held up a partition's rewrite for a copy window.
// Its aborts are then kept like those of lost rows, so that the round continues for the others.
func (r *abortRound) isDamaged(p *candidate) bool {
	if r.timing.Now.Sub(r.Since) < r.copyWindow() {
		return false
	}
	if p.slot == nil {
		return objread.IsLost(p.Err)
	}
	slot, err := segment.ParseKey(p.slot.Key)
	row := r.chains[slot.Chain]
	return err == nil && row != nil && slot.ID < row.Rewritten // only a kept slot has refs there
}

// forgetAborts forgets those whose partitions have no older copy, and reports whether the round is over.
func (r *abortRound) forgetAborts(ctx context.Context) (bool, error) {
	copied := map[string]bool{}
	if err := r.eachBatch(ctx, nil, func(s *shardPass) error { return r.findCopies(ctx, s, copied) }); err != nil {
		return false, err
	}
	n, err := r.changeAborts(ctx, copied, false, (*txn.Update).Forget)
	r.host.Count("aborts forgotten", n)
	if errors.Is(err, txn.ErrUnreadable) {
		err = nil // a later round takes over that lane's aborts, and sweepTransactions reports it
	}
	return len(copied) == 0 || r.timing.Now.Sub(r.Since).Abs() > searchWindows*r.copyWindow(), err
}

// findCopies adds the streams of which the bucket has rows that the rewrites did not see.
func (r *abortRound) findCopies(ctx context.Context, s *shardPass, copied map[string]bool) error {
	if err := s.plan(ctx, s.partitions); err != nil {
		return err
	}
	kept, err := lostrows.ReadKept(ctx, r.Catalog, r.Classes)
	if err != nil {
		return err
	}
	byName, streams, packs := map[string]*candidate{}, map[string]bool{}, map[string]bool{}
	for _, p := range s.partitions {
		if p.Err != nil || p.slot != nil || kept.HoldsBetween(p.Stream.Name, p.After, p.Through) {
			copied[p.Stream.Name] = true
			continue
		}
		byName[p.Stream.Name], streams[segment.StreamPrefix(p.Stream.Name)] = p, true
		for _, c := range r.chainsOf(p.Stream.Name) {
			packs[segment.PackChainPrefix(c)] = true
		}
	}
	// Objects have the bucket's time, and the catalog's clock may be or have been ahead of that.
	earliest := r.started.Add(-r.copyWindow() - max(r.timing.Now.Sub(r.Clock()), 0) - clockCorrection)
	objects, err := s.listCopies(ctx, streams, packs, r.Cleaned)
	for i := 0; i < len(objects) && err == nil; i++ {
		o := &objects[i]
		if o.Modified.Sub(r.Cleaned) > r.copyWindow() || o.Modified.Before(earliest) {
			continue
		}
		err = s.checkCopy(ctx, o.Key, func(c *segment.Chunk) bool {
			p := byName[c.Stream]
			if p == nil || !p.mayHaveAborted(o.Key, c) {
				return false
			}
			copied[c.Stream] = true
			return true
		})
		if objread.IsDamaged(err) {
			for name := range byName {
				if s.mayHold(o.Key, name) {
					copied[name] = true
				}
			}
			err = s.expedite(ctx, o.Key, 0)
		}
	}
	return err
}

// mayHaveAborted also counts trimmed rows, which a rebuild restores if the journal lacks their trim.
func (p *candidate) mayHaveAborted(key string, c *segment.Chunk) bool {
	first := slices.MaxFunc([]segment.Pos{{Epoch: c.Epoch, Seq: c.First}, p.After.Next()}, segment.Pos.Compare)
	if p.Through.Less(first) || (segment.Pos{Epoch: c.Epoch, Seq: c.Last}).Less(first) {
		return false
	}
	return first.Less(p.Plan.LiveFrom) || first.Less(p.Plan.LiveIn(c.Epoch)) || !p.isCurrent(key, c)
}

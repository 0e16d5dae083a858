package erasesearch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// In a compacted topic, erasing only a key's newest value would make an older one current. So the
// older values are erased with it (I17).

type keyHash [16]byte

// newestKeys has the position of each key of a partition whose newest value is erased.
type newestKeys map[keyHash]segment.Pos

// keyOf reports false for a row without a key.
func keyOf(row *segment.Row) (_ keyHash, _ txn.Number, ok bool) {
	var record topic.Record
	if !record.Decode(row) || record.Key == nil {
		return keyHash{}, 0, false
	}
	sum := sha256.Sum256(record.Key)
	return keyHash(sum[:len(keyHash{})]), txn.Number(record.Transaction), true
}

func (k newestKeys) supersedes(at segment.Pos, row *segment.Row) bool {
	if len(k) == 0 {
		return false
	}
	key, _, ok := keyOf(row)
	return ok && at.Less(k[key])
}

func (s *rowSearch) findSuperseded(ctx context.Context) error {
	partitions := slices.DeleteFunc(slices.Clone(s.streams), func(st *searchedStream) bool { return !st.compacted || st.matched.count() == 0 })
	if s.query.ByKeyOnly || len(partitions) == 0 {
		return nil
	}
	// A view from before the reads cannot have forgotten the abort of a row that they return.
	outcomes, err := txn.NewOutcomes(s.cat).Refresh(ctx)
	if err != nil {
		return err
	}
	return inLanes(ctx, s, partitions, func(l *searchLane, ctx context.Context, st *searchedStream) error {
		if err := l.findNewest(ctx, st, outcomes); err != nil {
			return err
		}
		return l.findOlder(ctx, st)
	})
}

// findNewest counts a match in an open transaction, which may commit. Only a committed value spares the older ones.
func (l *searchLane) findNewest(ctx context.Context, st *searchedStream, outcomes *txn.View) error {
	st.newest = newestKeys{}
	spareNothing := func(Unchecked) {}
	read := streamRange{stream: st.Name, from: st.matched.first(), to: st.Last, damaged: spareNothing}
	return l.readStream(ctx, read, func(row *chainread.Row) bool {
		key, number, ok := keyOf(&row.Row)
		switch outcome := outcomes.Of(number); {
		case !ok || outcome.Hidden():
		case st.matched.has(row.Pos()):
			st.newest[key] = row.Pos()
		case outcome == txn.Committed:
			delete(st.newest, key)
		}
		return true
	})
}

func (l *searchLane) findOlder(ctx context.Context, st *searchedStream) error {
	read := streamRange{stream: st.Name, damaged: l.addDamage}
	if l.match != nil {
		read.damaged = func(Unchecked) {} // the first pass has reported it
	}
	for _, at := range st.newest {
		read.to = segment.Later(read.to, at)
	}
	return l.readStream(ctx, read, func(row *chainread.Row) bool {
		if st.newest.supersedes(row.Pos(), &row.Row) {
			st.superseded.add(row.Pos())
		}
		return true
	})
}

// findCleaned searches the slots that still have cleaned values of compacted partitions, because a
// read of their shard returns those.
func (s *rowSearch) findCleaned(ctx context.Context) error {
	mayMatch := func(st *searchedStream) bool { return st.compacted && (s.query.NewMatch != nil || len(st.newest) > 0) }
	cleanedTo := map[segment.Chain]segment.Seq{}
	err := eachCleanedRef(ctx, s.cat, s.streams, mayMatch, func(ref *catalog.Ref) {
		cleanedTo[ref.Chain] = max(cleanedTo[ref.Chain], ref.Last)
	})
	if err != nil {
		return err
	}
	for _, st := range s.streams {
		if st.compacted {
			st.matchedLive = *st.matched.with(&rowSet{})
		}
	}
	byPosition := func(a, b segment.Chain) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Shard, b.Shard))
	}
	for _, c := range slices.SortedFunc(maps.Keys(cleanedTo), byPosition) {
		if err := s.lanes[0].searchSlots(ctx, c, cleanedTo[c]); err != nil {
			return err
		}
	}
	return nil
}

// eachCleanedRef visits the refs with gaps of the wanted streams.
func eachCleanedRef(ctx context.Context, cat catalog.Catalog, streams []*searchedStream, wanted func(*searchedStream) bool, visit func(*catalog.Ref)) error {
	const refsAtOnce = 100
	var requests []catalog.PlanRequest
	for _, st := range streams {
		if wanted(st) {
			requests = append(requests, catalog.PlanRequest{Stream: st.Name, Limit: refsAtOnce})
		}
	}
	for len(requests) > 0 {
		page := requests[:min(len(requests), refsAtOnce)]
		plans, err := streambatch.PlanStreams(ctx, cat, page)
		if err != nil {
			return err
		}
		for i := range plans {
			refs := plans[i].Refs
			for j := range refs {
				if refs[j].Codec.HasGaps() {
					visit(&refs[j])
				}
			}
			if plans[i].More && len(refs) > 0 {
				requests = append(requests, catalog.PlanRequest{Stream: page[i].Stream, From: refs[len(refs)-1].LastPos().Next(), Limit: refsAtOnce})
			}
		}
		requests = requests[len(page):]
	}
	return nil
}

// searchSlots reads a chain as a shard read does, from its first stored slot to a seq.
func (l *searchLane) searchSlots(ctx context.Context, c segment.Chain, to segment.Seq) error {
	chain, err := l.cat.Chain(ctx, c)
	if err != nil {
		return err
	}
	slots, err := l.cat.Slots(ctx, c, chain.Condemned, 1)
	if err != nil {
		return err
	}
	if len(slots) == 0 {
		return nil
	}
	first := max(slots[0].First, 1)
	if to < first {
		return nil
	}
	_, err = l.run(ctx, chainQuery(c, first, to), func(row *chainread.Row) bool {
		if st := l.byName[row.Stream]; st != nil && st.compacted {
			l.testCleaned(st, row.Pos(), &row.Row)
		}
		return true
	})
	if !isDamage(err) {
		return err
	}
	l.addDamageIn(c, Unchecked{
		First: segment.Pos{Epoch: c.Epoch, Seq: first}, Last: segment.Pos{Epoch: c.Epoch, Seq: to}, Rows: 1,
		Reason: fmt.Sprintf("a segment of shard %d that may have cleaned values is damaged; run strandline fsck", c.Shard),
	})
	return nil
}

// testCleaned also gets rows that were tested before. It reports no doubt, because the receipt
// covers every cleaned row, whether it matches or not.
func (l *searchLane) testCleaned(st *searchedStream, at segment.Pos, row *segment.Row) {
	if st.newest.supersedes(at, row) {
		st.superseded.add(at)
	}
	if l.match == nil || st.Last.Less(at) {
		return
	}
	v := l.match(row, true)
	if !v.Matches || st.matchedLive.has(at) {
		return
	}
	st.matched.add(at)
	l.findings.Searched++
	l.countValues(&v)
}

package topics

import (
	"cmp"
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// startSearch is one partition of starts.
type startSearch struct {
	*partition
	end    topic.End
	known  bookmark
	offset *int64
}

func (s startSearch) found(first bookmark) {
	s.noteFirst(first)
	s.remember(first.offset, first)
	*s.offset = first.offset
}

// starts is start for many partitions, with two queries per topic.Page, and shared reads of the
// bucket. It returns -1 for those that it leaves to start, and for nil.
func (s *Service) starts(ctx context.Context, partitions []*partition) []int64 {
	offsets := slices.Repeat([]int64{-1}, len(partitions))
	var searches []startSearch
	for i, p := range partitions {
		if len(partitions) > 1 && p != nil && p.endLoaded() {
			if v, err := p.view(ctx); err == nil && v.end.Last != (segment.Pos{}) {
				searches = append(searches, startSearch{p, v.end, p.knownFirst(), &offsets[i]})
			}
		}
	}
	// A shard's partitions start in the same objects.
	slices.SortStableFunc(searches, func(a, b startSearch) int { return cmp.Compare(a.log.Chain().Shard, b.log.Chain().Shard) })
	for page := range slices.Chunk(searches, topic.Page) {
		if s.searchStarts(ctx, page) != nil {
			break
		}
	}
	return offsets
}

// searchStarts continues after a timeout for as long as it makes progress. Single lookups would be slower still.
func (s *Service) searchStarts(ctx context.Context, searches []startSearch) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, s.broker.Delays().ForBoth(lookupTime))
		left, err := s.confirmStarts(attempt, searches)
		if err == nil && len(left) > 0 {
			err = s.readStarts(attempt, left)
			s.changes.Add(1)
		}
		cancel()
		sought := len(left)
		searches = slices.DeleteFunc(left, func(p startSearch) bool { return *p.offset >= 0 })
		if err == nil || ctx.Err() != nil || len(searches) == sought {
			return err
		}
	}
}

// confirmStarts returns the searches whose first row is unknown or has been deleted.
func (s *Service) confirmStarts(ctx context.Context, searches []startSearch) (left []startSearch, _ error) {
	var known []startSearch
	var requests []catalog.PlanRequest
	for _, p := range searches {
		if at := p.known.pos; at == (segment.Pos{}) {
			left = append(left, p)
		} else {
			known, requests = append(known, p), append(requests, catalog.PlanRequest{Stream: p.stream, From: at, To: at, Limit: 1})
		}
	}
	plans, err := streambatch.PlanStreams(ctx, s.broker.Catalog(), requests)
	for i := range plans {
		if p := known[i]; plans[i].Dead(p.known.pos) {
			left = append(left, p)
		} else {
			*p.offset = p.known.offset
		}
	}
	return left, err
}

func (s *Service) readStarts(ctx context.Context, searches []startSearch) error {
	requests, disks := make([]catalog.PlanRequest, len(searches)), diskStarts{}
	for i, p := range searches {
		disks.add(ctx, p.log)
		requests[i] = catalog.PlanRequest{Stream: p.stream, Limit: 1}
	}
	plans, err := streambatch.PlanStreams(ctx, s.broker.Catalog(), requests)
	var picks []slotread.Pick
	rows := s.countRows(ctx, searches, plans)
	for i := range plans {
		switch p, plan := searches[i], &plans[i]; {
		case len(plan.Refs) == 0:
			if plan.Stream.Last == p.end.Last && plan.Dead(p.end.Last) {
				p.found(bookmark{offset: p.end.Next})
			} else if plan.Stream.Last != (segment.Pos{}) && plan.Dead(plan.Stream.Last) {
				p.firstOnDisk(ctx, disks.after(p.log, plan.Stream.Last))
			}
		case p.end.Next > 0 && rows[p.stream] == p.end.Next:
			p.found(bookmark{pos: plan.Refs[0].FirstPos()})
		case plan.Linked(&plan.Refs[0], plan.LiveFrom, true):
			if pick := p.firstRowIn(plan); !disks.pick(ctx, p.partition, pick) {
				picks = append(picks, pick)
			}
		}
	}
	return cmp.Or(err, s.pickRows(ctx, picks))
}

// firstOnDisk finds the start of a partition whose published rows are all deleted.
func (s startSearch) firstOnDisk(ctx context.Context, from segment.Pos) {
	eachOnDisk(ctx, s.partition, from, s.end.Last, func(row segment.Row) bool {
		s.foundRow(from.Epoch, &row)
		return false
	})
}

func (s startSearch) foundRow(epoch segment.Epoch, row *segment.Row) {
	at := segment.Pos{Epoch: epoch, Seq: row.Seq}
	if r, numbered := topic.FromRow(*row); numbered && !s.end.Last.Less(at) {
		s.found(bookmark{offset: r.Offset, pos: at, rowBytes: fetchedBytes(row)})
	}
}

// worthCounting reports whether a partition may have all its rows in the catalog, and its first chunk is
// costly. Reading that chunk could double the download of a replay or restore.
func (s startSearch) worthCounting(p *catalog.Plan) bool {
	const largeChunk = 8 << 10
	if len(p.Refs) == 0 || p.Stream.Last != s.end.Last {
		return false
	}
	first := &p.Refs[0]
	if first.PrevLast != (segment.Pos{}) || p.Dead(first.FirstPos()) {
		return false
	}
	return first.Codec.HasGaps() || first.Stored >= largeChunk
}

// countRows counts the rows of partitions that were never trimmed. One that has a row for every offset starts at 0.
func (s *Service) countRows(ctx context.Context, searches []startSearch, plans []catalog.Plan) map[string]int64 {
	var streams []catalog.Stream
	for i := range plans {
		if p := &plans[i]; searches[i].worthCounting(p) {
			streams = append(streams, p.Stream)
		}
	}
	rows, ends := map[string]int64{}, map[string]segment.Pos{}
	ctx, cancel := context.WithTimeout(ctx, s.broker.Delays().ForBoth(lookupTime)/2) // the other half is for reading chunks
	defer cancel()
	// After an error, the counts that have reached their stream's end are still right.
	_ = s.eachRef(ctx, streams, func(r *catalog.Ref, _ segment.Seq) {
		rows[r.Stream], ends[r.Stream] = rows[r.Stream]+int64(r.Rows), r.LastPos()
	})
	for _, st := range streams {
		if ends[st.Name] != st.Last {
			delete(rows, st.Name)
		}
	}
	return rows
}

func (s startSearch) firstRowIn(plan *catalog.Plan) slotread.Pick {
	ref := &plan.Refs[0]
	return slotread.Pick{Ref: ref, From: firstLiveSeq(plan), Found: func(row segment.Row, _ int64) {
		s.foundRow(ref.Epoch, &row)
	}, Cleaned: func(g segment.Gap, _ int64) {
		if at := (segment.Pos{Epoch: ref.Epoch, Seq: g.First}); g.Offset >= 0 && !s.end.Last.Less(at) {
			s.found(bookmark{offset: g.Offset, pos: at})
		}
	}}
}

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

// The partitions of one DeleteRecords search for their offsets together. Each numbers its published
// rows by the counts in its refs, guesses which one precedes the offset, and reads that row's stored
// offset. The first guess is right unless offsets have a gap.

// maxProbes is enough to close in on a gap from both sides.
const maxProbes = 8

// countedRef is a ref whose rows have the numbers from start on.
type countedRef struct {
	first, last segment.Pos
	start, rows int64
	// mayFollowGap means that a new epoch or lost rows separate it from the ref before.
	mayFollowGap bool
}

// probedRow is a numbered row. Its position is zero unless it was read, and is live.
type probedRow struct {
	number, offset int64
	pos            segment.Pos
}

// cutSearch finds the rows around the offset of a delete.
type cutSearch struct {
	*partitionDelete
	refs    []countedRef
	hasLoss bool
	// The rows through below are deleted or precede the offset. Those from above on do not.
	below, above probedRow
	stuck        bool // its last probe found nothing
}

// seekTogether sets keep, and returns the deletes that need a search of their own.
func (s *Session) seekTogether(ctx context.Context, all partitionDeletes, mayStrand bool) (left partitionDeletes, _ error) {
	var searches []*cutSearch
	for _, d := range all {
		if d.offset() == d.view.end.Next {
			d.keep = bookmarkAtEnd(d.view.end).pos
		} else {
			searches = append(searches, &cutSearch{partitionDelete: d})
		}
	}
	if len(searches) == 0 {
		return nil, nil
	}
	disks := diskStarts{}
	for _, c := range searches {
		disks.add(ctx, c.open.log)
	}
	if err := s.countRefs(ctx, searches, disks); err != nil {
		return nil, err
	}
	for range maxProbes {
		if err := s.probe(ctx, where(searches, (*cutSearch).continues), disks); err != nil {
			return nil, err
		}
	}
	for _, c := range searches {
		if !c.setKeep(mayStrand) {
			left = append(left, c.partitionDelete)
		}
	}
	return left, nil
}

// countRefs numbers the published rows, and searches those that only the disk has.
func (s *Session) countRefs(ctx context.Context, searches []*cutSearch, disks diskStarts) error {
	byStream := map[string]*cutSearch{}
	var names []string
	for _, c := range searches {
		if c.stuck = byStream[c.open.stream] != nil; !c.stuck { // a request can name a partition twice
			byStream[c.open.stream], names = c, append(names, c.open.stream)
		}
	}
	published, err := s.broker.LastRows(ctx, names)
	if err != nil {
		return err
	}
	var streams []catalog.Stream
	for _, name := range names {
		c, last := byStream[name], published[name]
		c.below, c.above = probedRow{number: -1}, probedRow{offset: c.view.end.Next}
		c.searchDisk(ctx, disks.after(c.open.log, last))
		if needsRefs := !c.stuck && c.below.pos == (segment.Pos{}); needsRefs && last != (segment.Pos{}) {
			streams = append(streams, catalog.Stream{Name: name, Last: last})
		}
	}
	lostBefore := map[string]bool{}
	return s.eachRef(ctx, streams, func(r *catalog.Ref, _ segment.Seq) {
		c := byStream[r.Stream]
		if r.Kind == catalog.RefLost {
			c.hasLoss, lostBefore[r.Stream] = true, true
			return
		}
		ref := countedRef{first: r.FirstPos(), last: r.LastPos(), start: c.above.number, rows: int64(r.Rows)}
		ref.mayFollowGap = lostBefore[r.Stream] || r.PrevLast.Epoch != r.Epoch
		delete(lostBefore, r.Stream)
		c.refs, c.above.number = append(c.refs, ref), ref.start+ref.rows
	})
}

// searchDisk reads the unpublished rows. They need no numbers, because it sees them all.
func (c *cutSearch) searchDisk(ctx context.Context, from segment.Pos) {
	previous := int64(-1)
	c.stuck = !eachOnDisk(ctx, c.open, from, c.view.end.Last, func(row segment.Row) bool {
		rec, numbered := topic.FromRow(row)
		if !numbered || rec.Offset <= previous { // the disk can still have the rows of a deleted topic
			return false
		}
		previous = rec.Offset
		switch pos := (segment.Pos{Epoch: from.Epoch, Seq: row.Seq}); {
		case rec.Offset < c.offset():
			c.below.offset, c.below.pos = rec.Offset, pos
		case c.above.pos == segment.Pos{}:
			c.above.offset, c.above.pos = rec.Offset, pos
		}
		return true
	})
}

func (c *cutSearch) found() bool {
	precedesOffset := c.below.pos != (segment.Pos{}) && c.below.offset == c.offset()-1
	return !c.stuck && (precedesOffset || c.above.number == c.below.number+1)
}

func (c *cutSearch) continues() bool { return !c.stuck && !c.found() }

// guess returns the number of the row to read next.
func (c *cutSearch) guess() int64 {
	guesses := []int64{c.above.number - 1 - (c.above.offset-c.offset())%topic.LossGap, 0}
	if c.below.pos != (segment.Pos{}) {
		guesses = append(guesses, c.below.number+c.offset()-1-c.below.offset)
	}
	for _, r := range slices.Backward(c.refs) {
		if r.mayFollowGap {
			guesses = append(guesses, r.start-1, r.start)
		}
	}
	if i := slices.IndexFunc(guesses, func(n int64) bool { return c.below.number < n && n < c.above.number }); i >= 0 {
		return guesses[i]
	}
	return c.above.number - 1
}

// refWith returns the ref that has a row.
func (c *cutSearch) refWith(number int64) countedRef {
	i, _ := slices.BinarySearchFunc(c.refs, number, func(r countedRef, n int64) int { return cmp.Compare(r.start+r.rows-1, n) })
	return c.refs[i]
}

// probe reads one row of each partition.
func (s *Session) probe(ctx context.Context, searches []*cutSearch, disks diskStarts) error {
	requests := make([]catalog.PlanRequest, len(searches))
	for i, c := range searches {
		counted := c.refWith(c.guess())
		requests[i] = catalog.PlanRequest{Stream: c.open.stream, From: counted.first, To: counted.last, Limit: 1}
	}
	plans, err := streambatch.PlanStreams(ctx, s.broker.Catalog(), requests)
	if err != nil {
		return err
	}
	var picks []slotread.Pick
	for i, c := range searches {
		c.stuck = true
		if pick, ok := c.pickIn(&plans[i]); ok && !disks.pick(ctx, c.open, pick) {
			picks = append(picks, pick)
		}
	}
	return s.pickRows(ctx, picks)
}

// pickIn fails if the ref has changed since it was counted.
func (c *cutSearch) pickIn(plan *catalog.Plan) (_ slotread.Pick, ok bool) {
	if len(plan.Refs) == 0 {
		return slotread.Pick{}, false
	}
	number, ref := c.guess(), &plan.Refs[0]
	counted := c.refWith(number)
	unchanged := ref.FirstPos() == counted.first && ref.LastPos() == counted.last && int64(ref.Rows) == counted.rows
	if !unchanged {
		return slotread.Pick{}, false
	}
	found := func(index, offset int64, seq segment.Seq) {
		c.narrow(probedRow{number: counted.start + index, offset: offset, pos: segment.Pos{Epoch: ref.Epoch, Seq: seq}}, number)
	}
	return slotread.Pick{Ref: ref, From: firstLiveSeq(plan), Skip: number - counted.start, Found: func(row segment.Row, index int64) {
		if rec, numbered := topic.FromRow(row); numbered {
			found(index, rec.Offset, row.Seq)
		}
	}, Cleaned: func(g segment.Gap, index int64) {
		if g.Offset >= 0 {
			found(index, g.Offset, g.First)
		}
	}}, true
}

// narrow moves a bound of the search to the first live row from a guessed number on.
func (c *cutSearch) narrow(read probedRow, guessed int64) {
	if passedDeleted := read.number > guessed; passedDeleted && read.offset >= c.offset() {
		if c.refWith(guessed).start > 0 {
			return // an earlier epoch still has rows, although these have expired
		}
		c.below = probedRow{number: read.number - 1}
	}
	c.stuck = false
	switch {
	case c.view.end.Last.Less(read.pos): // it was appended after the request began
		c.above = probedRow{number: read.number, offset: max(read.offset, c.view.end.Next)}
	case read.offset < c.offset():
		c.below = read
	default:
		c.above = read
	}
}

// setKeep stores the result, if there is one. It is that of seekFirstKept and stopAfterLastDeleted.
func (c *cutSearch) setKeep(mayStrand bool) (ok bool) {
	deletesRows := c.below.pos != segment.Pos{}
	if !c.found() || !deletesRows && c.hasLoss {
		return false
	}
	followsLastDeleted := deletesRows && c.below.offset == c.offset()-1
	hasOffset := c.above.pos != (segment.Pos{}) && c.above.offset == c.offset()
	switch {
	case hasOffset && !followsLastDeleted && (deletesRows || !mayStrand):
		c.keep = c.above.pos
	case deletesRows:
		c.keep = c.below.pos.Next()
	}
	return true
}

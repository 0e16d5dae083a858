package topics

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// minSeekRefs is the smallest plan of a refSearch.
const minSeekRefs = 16

// refSearch finds the ref that has an offset, by counting rows back from the partition's end. Plans
// only run forwards, so each step plans a window of seqs that ends at last. A wrong result only costs
// time: the fetch finds another offset there, and leaves the partition to a partitionRead.
type refSearch struct {
	*sharedStream
	last     segment.Pos // the last row that is not counted
	rows     int64       // from the offset through last
	width    segment.Seq
	attempts int
}

// seek finds the refs of all offsets that have no bookmark. Each step is one query for all of them.
func (d *sharedDownload) seek(ctx context.Context) error {
	var searches []*refSearch
	for _, s := range d.streams {
		if s.isNew && s.next == (segment.Pos{}) && s.key.offset > 0 {
			search := &refSearch{sharedStream: s, width: segment.Seq(minSeekRefs / 2 * len(d.streams))}
			search.start(ctx)
			searches = append(searches, search)
		}
	}
	for {
		searches = slices.DeleteFunc(searches, func(s *refSearch) bool { return s.rowsInRef > 0 || s.complete })
		if len(searches) == 0 {
			return nil
		}
		limit := min(max(2*d.planRefs*len(d.streams)/len(searches), minSeekRefs), maxPlanRefs)
		requests := make([]catalog.PlanRequest, len(searches))
		for i, s := range searches {
			s.width = min(max(s.width, 1), s.last.Seq)
			from := segment.Pos{Epoch: s.last.Epoch, Seq: s.last.Seq - s.width + 1}
			requests[i] = catalog.PlanRequest{Stream: s.key.open.stream, From: from, To: s.last, Limit: limit}
		}
		if err := d.planStreams(ctx, requests, func(i int, plan *catalog.Plan) { searches[i].step(ctx, plan, limit) }); err != nil {
			return err
		}
	}
}

func (s *refSearch) start(ctx context.Context) {
	v, err := s.key.open.view(ctx)
	if s.attempts++; err != nil || s.attempts > 2 {
		s.stop()
		return
	}
	s.countFrom(v.end.Last, v.end.Next)
}

// countFrom takes a row, and the offset after it.
func (s *refSearch) countFrom(last segment.Pos, next int64) {
	s.last, s.rows = last, (next-s.key.offset)%topic.LossGap
	if s.rows <= 0 || last.Seq == 0 {
		s.stop()
	}
}

func (s *refSearch) step(ctx context.Context, plan *catalog.Plan, limit int) {
	switch {
	case plan.Stream.Last.Less(s.last):
		s.skipUnpublished(ctx, plan.Stream.Last)
	case len(plan.Refs) == 0:
		s.stop()
	case plan.More:
		s.width /= 4
	default:
		s.count(ctx, plan.Refs)
		// The next window should fill half of a plan, and not reach far beyond the offset.
		wanted := min(int64(limit/2), s.rows+1)
		s.width = s.width * segment.Seq(wanted) / segment.Seq(len(plan.Refs))
	}
}

func (s *refSearch) count(ctx context.Context, refs []catalog.Ref) {
	for i := len(refs) - 1; i >= 0; i-- {
		r := &refs[i]
		if r.LastPos() != s.last { // compaction has merged counted rows with others
			s.start(ctx)
			return
		}
		if s.rows <= int64(r.Rows) {
			s.next, s.rowsInRef = r.FirstPos(), s.rows
			return
		}
		s.last, s.rows = r.PrevLast, s.rows-int64(r.Rows)
	}
	if s.last.Seq == 0 {
		s.stop()
	}
}

// skipUnpublished passes the mirrored rows, which have no refs yet.
func (s *refSearch) skipUnpublished(ctx context.Context, published segment.Pos) {
	var next int64
	disk, err := diskStart(ctx, s.key.open.log)
	if err == nil {
		next, err = s.key.open.offsetOnDisk(ctx, segment.Later(disk, published.Next()).Seq, s.last.Seq)
	}
	if err != nil {
		s.stop()
		return
	}
	s.countFrom(published, next)
}

// offsetOnDisk returns the offset of the partition's first row between two seqs, or 0 if it is unknown.
func (p *partition) offsetOnDisk(ctx context.Context, from, to segment.Seq) (offset int64, err error) {
	err = p.log.Topics().ReadFrames(ctx, p.stream, from, to, func(f *segment.Frame) bool {
		offset = firstOffset(f, from)
		return false
	})
	return offset, err
}

// seqOfOffset searches verified frames. It returns 0 if they do not have the offset.
func seqOfOffset(frames []byte, offset int64) segment.Seq {
	for ; len(frames) > 0; frames = frames[segment.FrameLen(frames):] {
		f := segment.Frame{Payload: frames[segment.FrameHeaderBytes:segment.FrameLen(frames)]}
		o, err := f.Origin()
		if err != nil {
			return 0
		}
		switch {
		case o.Gap:
			if _, g, err := f.Gap(); err == nil && g.Offset <= offset && offset < g.Offset+int64(g.Rows) {
				return g.Seq(uint64(offset - g.Offset))
			}
		case !o.Sparse:
			if i := offset - firstOffset(&f, 0); i >= 0 && uint64(i) <= o.Last-o.First {
				return segment.Seq(o.First + uint64(i))
			}
		case offset < o.Offset+o.Offsets():
			unpacked, err := segment.Unpack(nil, frames[:segment.FrameLen(frames)])
			if err != nil {
				return 0
			}
			return seqOfOffset(unpacked, offset)
		}
	}
	return 0
}

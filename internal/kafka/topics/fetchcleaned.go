package topics

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// A fetch skips an offset only if a gap frame records it as cleaned, or as a hole of an import. It keeps
// the result in its bookmark, because the consumer will ask for the offset after the last record that it got.

// pass moves a bookmark to the end of a gap, unless it is there already.
func (b *bookmark) pass(end int64, last segment.Pos) {
	if end > b.rowOffset() {
		b.cleaned, b.pos = end-b.offset, last.Next()
	}
}

// passCleaned is add for the row that stands for a gap. Read from a position inside it, a gap can
// start before the expected offset.
func (r *partitionRead) passCleaned(row *coldload.ShardRow, o *records.Origin) error {
	first := o.Offset
	switch want := r.at.rowOffset(); {
	case first < 0:
		first = want
	case first == 0:
		r.open.noteFirst(bookmark{pos: row.Pos()})
	case first <= want:
	case !r.end.OnlyGaps(want, first):
		return r.missingBefore(first, row.Pos())
	case r.Count > 0:
		r.More = true
		return nil
	}
	r.at.pass(first+int64(o.Count), segment.Pos{Epoch: row.Epoch, Seq: segment.Seq(o.Last)})
	return nil
}

// passCleaned is addFrame for a gap. It reports false if offsets are missing before it.
func (p *fetchPart) passCleaned(f *segment.Frame, from segment.Pos) bool {
	_, g, err := f.Gap()
	if g = g.Cut(from.Seq, g.Last); err != nil || g.Offset < 0 || g.Offset > p.rowOffset() {
		return false
	}
	if g.Offset == 0 {
		p.open.noteFirst(bookmark{pos: segment.Pos{Epoch: from.Epoch, Seq: g.First}})
	}
	if p.left.offset != p.offset {
		p.left = bookmark{offset: p.offset}
	}
	p.left.pass(g.Offset+int64(g.Rows), segment.Pos{Epoch: from.Epoch, Seq: g.Last})
	return true
}

// rowOffset is the offset that the part's next row must have.
func (p *fetchPart) rowOffset() int64 {
	if p.left.offset == p.offset {
		return p.left.rowOffset()
	}
	return p.offset
}

// hideCleaned raises the trims of compacted partitions to where they are cleaned, because the disk
// keeps replaced values. It makes no query for other partitions.
func (s *Service) hideCleaned(ctx context.Context, trims catalog.Trims, partitions []*partition) error {
	var keys []string
	var compacted []*partition
	for _, p := range partitions {
		if rec := p.record.Load(); rec.Configs.compacts() {
			keys, compacted = append(keys, cleaned.Key(rec.ID, p.index)), append(compacted, p)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	progress, err := cleaned.Load(ctx, s.broker.State(), keys)
	if err != nil {
		return err
	}
	for i, p := range compacted {
		if through := progress[i].Through; through.Epoch == p.log.Chain().Epoch {
			trims[p.stream] = max(trims[p.stream], through.Seq+1)
		}
	}
	return nil
}

// hideErased raises the trims of partitions past their erased rows, which the disk may still have.
func (s *Service) hideErased(ctx context.Context, trims catalog.Trims, partitions []*partition) error {
	for _, p := range partitions {
		erased, err := s.broker.Erasures().Of(ctx, p.log.Chain(), p.stream)
		if err != nil {
			return err
		}
		trims[p.stream] = max(trims[p.stream], erased.Last()+1)
	}
	return nil
}

// erasedSince reports whether rows that were read under a mark may have been erased.
func (s *Service) erasedSince(ctx context.Context, m forgetMark) (bool, error) {
	stamp, err := s.broker.Erasures().Current(ctx)
	if err != nil {
		return false, err
	}
	return stamp != m.erasures, nil
}

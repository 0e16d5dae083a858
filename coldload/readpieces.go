package coldload

import (
	"bytes"
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// nextRefs splits off the refs whose footers are read together. The batches grow, so that a
// short read does not pay for the footers of a long stream.
func (rd *reading) nextRefs(refs []catalog.Ref) (batch, rest []catalog.Ref) {
	rd.footersAhead = min(max(8*rd.footersAhead, 1), rd.reader.smallGets())
	n := footerBatch(refs, rd.footersAhead)
	return refs[:n], refs[n:]
}

// collect lists the pieces of refs. A fault at a later ref does not keep the
// rows before it from being delivered: it is returned with them.
func (rd *reading) collect(ctx context.Context, refs []catalog.Ref) ([]piece, error) {
	var wanted []*catalog.Ref
	for i := range refs {
		if rd.times.overlaps(refs[i].MinTime, refs[i].MaxTime) {
			wanted = append(wanted, &refs[i])
		}
	}
	footers := rd.reader.loadFootersWith(ctx, wanted, rd.times.tailBytes)
	var out []piece
	for _, ref := range wanted {
		ps, err := rd.piecesOf(ref, footers)
		if err != nil {
			return out, err
		}
		for i := range ps {
			ps[i].leaveSparse()
			if rd.takesWhole() {
				ps[i].leavePacked()
			}
		}
		out = append(out, ps...)
	}
	return out, nil
}

// piecesOf lists the chunks of a ref that may hold wanted rows.
func (rd *reading) piecesOf(ref *catalog.Ref, footers footerSet) ([]piece, error) {
	var from segment.Seq
	if begin := rd.begin(ref); begin.Epoch == ref.Epoch {
		from = begin.Seq
	}
	if ref.Chunks <= 1 || rd.times.covers(ref.MinTime, ref.MaxTime) {
		ps, err := footers.pieces(ref, from)
		return upTo(ps, rd.to), err
	}
	// Chunks are skipped, so each is verified alone and the footer against the ref.
	ps, err := footers.pieces(ref, 0)
	if err == nil {
		err = expect(ref, ps)
	}
	if err != nil {
		return nil, err
	}
	ps = slices.DeleteFunc(upTo(ps, rd.to), func(p piece) bool { return p.last() < from || !rd.times.overlaps(p.chunk.MinTime, p.chunk.MaxTime) })
	for i := range ps {
		ps[i].alone = true
	}
	return ps, nil
}

// needed estimates how many leading pieces hold the rows that are left to the limit.
func (rd *reading) needed(pieces []piece) int {
	var rows float64
	for i := range pieces {
		p := &pieces[i]
		from, _ := rd.bounds(p.ref.Epoch)
		from = min(max(from, p.first()), p.last())
		rows += max(1, float64(p.chunk.Rows)*float64(p.last()-from+1)/float64(p.chunk.Last-p.chunk.First+1))
		if rows >= float64(rd.left) {
			return i + 1
		}
	}
	return len(pieces)
}

// keepPage leaves the chunk in which the limit was reached to the next page. isFirst means that it
// has the first row of a read from the start.
func (rd *reading) keepPage(p *piece, raw []byte, isFirst bool) {
	if rd.kept == nil || rd.kept.get(p) == nil {
		rd.kept = rd.reader.newChunkSet()
		own := rd.reader.chunks.get(p)
		if own == nil {
			own = bytes.Clone(raw)
		}
		rd.kept.put(p.id(), own, int64(len(own)))
	}
	rd.reader.pages.keep(&page{
		key: pageKey{stream: rd.stream}, chunks: rd.kept, isFirst: isFirst,
		from: segment.Pos{Epoch: p.ref.Epoch, Seq: p.first()}, next: segment.Pos{Epoch: p.ref.Epoch, Seq: p.last()},
	}, rd.reader.cfg.TotalBytes/2)
}

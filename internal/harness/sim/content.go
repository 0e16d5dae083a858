package sim

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// content is what an object holds, decoded once when it was written.
type content struct {
	etag    string
	size    int64
	digest  uint64 // of its bytes
	footer  *segment.Footer
	streams map[string]*timeline
	rows    []slotRow // of a slot, by seq

	removesConsumer bool

	// streams has the rows that gaps stand for too, and cleaned says which those are.
	cleaned map[streamPos]bool
	kept    map[string]*timeline // the other rows
	gaps    map[string][]storedGap
}

type storedGap struct {
	segment.Gap
	epoch segment.Epoch
}

type streamPos struct {
	stream string
	pos    segment.Pos
}

type slotRow struct {
	pastRow
	payload string
	offset  int64 // -1 outside a partition
	number  txn.Number
}

func slotRowOf(stream string, r segment.Row) slotRow {
	rec, _ := topic.FromRow(r)
	row := pastRow{past: past{stream, segment.RowSum(r)}, first: r.Seq, seq: r.Seq}
	return slotRow{row, payloadIn(&rec), rec.Offset, txn.Number(rec.Transaction)}
}

func digest(body []byte) uint64 { return xxhash.Sum64(body) }

// decode reads an object with the code that every reader uses.
func (k *checker) decode(body []byte) (*content, error) {
	f, need, err := segment.OpenTail(body, int64(len(body)))
	if err != nil || need > 0 {
		return nil, fmt.Errorf("footer (%d bytes more needed): %w", need, err)
	}
	out := &content{footer: f, streams: map[string]*timeline{}, kept: map[string]*timeline{}, gaps: map[string][]storedGap{}, cleaned: map[streamPos]bool{}}
	for i := range f.Chunks {
		c := &f.Chunks[i]
		if stored := body[c.Offset:c.End()]; c.Stream == "" {
			err = out.addControl(c, stored)
		} else {
			err = k.addChunk(out, c, stored)
		}
		if err != nil {
			return nil, fmt.Errorf("chunk of %q at seq %d: %w", c.Stream, c.First, err)
		}
	}
	slices.SortFunc(out.rows, func(a, b slotRow) int { return int(a.seq) - int(b.seq) })
	return out, nil
}

func (o *content) addControl(c *segment.Chunk, stored []byte) error {
	raw, err := segment.DecodeChunk(c, stored)
	if err != nil {
		return err
	}
	for raw = raw[min(len(raw), segment.HeaderBytes):]; len(raw) > 0; {
		f, n, err := segment.ParseChunkFrame(raw)
		if err != nil {
			return err
		}
		o.removesConsumer = o.removesConsumer || f.Kind == segment.KindConsumerRemove
		raw = raw[n:]
	}
	return nil
}

func (k *checker) addChunk(o *content, c *segment.Chunk, stored []byte) error {
	raw, err := segment.DecodeChunk(c, stored)
	if err == nil {
		_, err = segment.TallyFrames(raw) // verifies them
	}
	if o.streams[c.Stream] == nil {
		o.streams[c.Stream], o.kept[c.Stream] = &timeline{total: []uint64{0}}, &timeline{total: []uint64{0}}
	}
	for ; err == nil && len(raw) > 0; raw = raw[segment.FrameLen(raw):] {
		err = k.addFrame(o, c, segment.Frame{Payload: raw[segment.FrameHeaderBytes:segment.FrameLen(raw)]})
	}
	return err
}

// rowsInFrame decodes a batch, or the gap that a writer has stored for an imported hole.
func rowsInFrame(f segment.Frame) (rows []slotRow, _ error) {
	if stream, gap, notGap := f.Gap(); notGap == nil {
		row := pastRow{past: past{string(stream), gap.RowSum}, first: gap.First, seq: gap.Last, hole: true}
		last := gap.Offset + int64(gap.Rows) - 1
		return []slotRow{{pastRow: row, payload: holeName(row.stream, gap.Offset, last), offset: last}}, nil
	}
	b, err := segment.DecodeBatch(f.Payload)
	for i, r := range b.Rows {
		r.Seq = b.First + segment.Seq(i)
		rows = append(rows, slotRowOf(b.Stream, r))
	}
	return rows, err
}

func (k *checker) addFrame(o *content, c *segment.Chunk, f segment.Frame) error {
	inSlot := o.footer.Kind == segment.ObjSlot
	if _, gap, notGap := f.Gap(); notGap == nil {
		o.gaps[c.Stream] = append(o.gaps[c.Stream], storedGap{gap, c.Epoch})
		if !inSlot {
			k.addGap(o, c, &gap)
			return nil
		}
	}
	rows, err := rowsInFrame(f)
	for _, r := range rows {
		at, chain := segment.Pos{Epoch: c.Epoch, Seq: r.seq}, segment.Chain{Epoch: c.Epoch, Shard: c.Shard}
		o.streams[c.Stream].add(at, chain, r.sum)
		if r.hole {
			o.cleaned[streamPos{c.Stream, at}] = true
		} else {
			o.kept[c.Stream].add(at, chain, r.sum)
		}
	}
	if inSlot {
		o.rows = append(o.rows, rows...)
	}
	return err
}

// tally counts a ref's rows at the positions, and with the sums, that gaps give them.
func (o *content) tally(r *catalog.Ref) (rows, sum uint64) {
	rows, sum = o.kept[r.Stream].span(r.FirstPos(), r.LastPos())
	for _, g := range o.gaps[r.Stream] {
		if g.epoch == r.Epoch {
			part := g.Cut(r.First, r.Last)
			rows, sum = rows+part.Rows, sum+part.RowSum
		}
	}
	return rows, sum
}

// addGap takes a gap's rows from the history, or from the part of it that the catalog has lost.
func (k *checker) addGap(o *content, c *segment.Chunk, g *segment.Gap) {
	chain := segment.Chain{Epoch: c.Epoch, Shard: c.Shard}
	h, plain := k.model.chain(chain), slices.Contains(streamNames, c.Stream)
	lost := k.sim.back.lostBetween(chain, max(g.First, h.last()+1), g.Last+1)
	for _, row := range slices.Concat(h.between(g.First, g.Last+1), lost) {
		if row.stream == c.Stream {
			at := segment.Pos{Epoch: c.Epoch, Seq: row.seq}
			o.streams[c.Stream].add(at, chain, row.sum)
			o.cleaned[streamPos{c.Stream, at}] = true
			if plain {
				k.plainGap(c.Stream, at)
			}
		}
	}
	if plain {
		return
	}
	last, offset := segment.Pos{Epoch: c.Epoch, Seq: g.Last}, g.Offset+int64(g.Rows)-1
	if !slices.ContainsFunc(k.topics.entries[c.Stream], func(e *entry) bool { return e.pos == last && e.offset == offset }) {
		k.violated(ruleOffset, "a gap in %q ends at %s with offset %d, where no such record was", c.Stream, last, offset)
	}
}

package sim

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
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
	// counted is streams with the positions and sums that gaps give their rows.
	counted map[string]*timeline
}

type streamPos struct {
	stream string
	pos    segment.Pos
}

type slotRow struct {
	seq     segment.Seq
	stream  string
	sum     uint64
	payload string
	offset  int64 // -1 outside a partition
	number  txn.Number
}

func slotRowOf(stream string, r segment.Row) slotRow {
	rec, _ := topic.FromRow(r)
	return slotRow{r.Seq, stream, segment.RowSum(r), payloadIn(&rec), rec.Offset, txn.Number(rec.Transaction)}
}

func digest(body []byte) uint64 { return xxhash.Sum64(body) }

// decode reads an object with the code that every reader uses.
func (k *checker) decode(body []byte) (*content, error) {
	f, need, err := segment.OpenTail(body, int64(len(body)))
	if err != nil || need > 0 {
		return nil, fmt.Errorf("footer (%d bytes more needed): %w", need, err)
	}
	out := &content{footer: f, streams: map[string]*timeline{}, counted: map[string]*timeline{}, cleaned: map[streamPos]bool{}}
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
		o.streams[c.Stream], o.counted[c.Stream] = &timeline{total: []uint64{0}}, &timeline{total: []uint64{0}}
	}
	for ; err == nil && len(raw) > 0; raw = raw[segment.FrameLen(raw):] {
		f := segment.Frame{Payload: raw[segment.FrameHeaderBytes:segment.FrameLen(raw)]}
		if _, gap, notGap := f.Gap(); notGap == nil {
			k.addGap(o, c, &gap)
		} else {
			err = o.addBatch(c, f.Payload)
		}
	}
	return err
}

func (o *content) addBatch(c *segment.Chunk, payload []byte) error {
	b, err := segment.DecodeBatch(payload)
	for i, r := range b.Rows {
		r.Seq = b.First + segment.Seq(i)
		at, chain, sum := segment.Pos{Epoch: c.Epoch, Seq: r.Seq}, segment.Chain{Epoch: c.Epoch, Shard: c.Shard}, segment.RowSum(r)
		o.streams[c.Stream].add(at, chain, sum)
		o.counted[c.Stream].add(at, chain, sum)
		if o.footer.Kind == segment.ObjSlot {
			o.rows = append(o.rows, slotRowOf(c.Stream, r))
		}
	}
	return err
}

// addGap takes a gap's rows from the history, or from the part of it that the catalog has lost.
func (k *checker) addGap(o *content, c *segment.Chunk, g *segment.Gap) {
	chain := segment.Chain{Epoch: c.Epoch, Shard: c.Shard}
	for seq := g.First; seq <= g.Last; seq++ {
		at, row := segment.Pos{Epoch: c.Epoch, Seq: seq}, k.sim.back.lost[chain][seq]
		if history := k.model.chain(chain).rows; int(seq) <= len(history) {
			row = history[seq-1]
		}
		if row.stream == c.Stream {
			o.streams[c.Stream].add(at, chain, row.sum)
			o.cleaned[streamPos{c.Stream, at}] = true
		}
		if part := g.Cut(seq, seq); part.Rows > 0 {
			o.counted[c.Stream].add(at, chain, part.RowSum)
		}
	}
	last, offset := segment.Pos{Epoch: c.Epoch, Seq: g.Last}, g.Offset+int64(g.Rows)-1
	if !slices.ContainsFunc(k.topics.entries[c.Stream], func(e *entry) bool { return e.pos == last && e.offset == offset }) {
		k.violated(ruleOffset, "a gap in %q ends at %s with offset %d, where no such record was", c.Stream, last, offset)
	}
}

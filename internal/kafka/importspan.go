package kafka

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
)

// spanPartBytes of decoded batches end a part of a span. The memory that is reserved for one
// decompression also covers that much for the batches before it.
const spanPartBytes = 1 << 20

// spanDecoder decodes a span in consecutive parts, because all of it can be far larger than the
// listener's memory, and one append for each small batch would be slow.
type spanDecoder struct {
	by     *access.Account
	server *Server
	span   importwire.Span // what is left
	data   []byte          // likewise
	next   int64           // the offset after the batches that have been read
}

// each calls use for at least one part. Its records are valid only during the call.
func (d *spanDecoder) each(ctx context.Context, use func(topic.Imported) error) error {
	if d.span.Trimmed && len(d.data) > 0 {
		return refuse(codeInvalidRecord, "a span of deleted offsets cannot have records")
	}
	for {
		if err := d.usePart(ctx, use); err != nil || len(d.data) == 0 {
			return err
		}
	}
}

func (d *spanDecoder) usePart(ctx context.Context, use func(topic.Imported) error) error {
	work := d.server.newBatch(d.by)
	defer d.server.releaseBatch(&work)
	batches, err := d.expandPart(ctx, &work)
	if err != nil {
		return fmt.Errorf("the source's next batch from offset %d: %w", max(d.next, d.span.From), err)
	}
	part := topic.Imported{From: d.span.From, To: d.span.To, Trimmed: d.span.Trimmed}
	if len(d.data) > 0 {
		part.To = min(max(d.next, part.From), part.To)
	}
	if part.Batches, err = decodeSourceBatches(batches, work.memory, part.From, part.To); err != nil {
		return err
	}
	d.span.From = part.To
	return use(part)
}

// expandPart is Server.expand for the next batches, which share the reservations of work.
func (d *spanDecoder) expandPart(ctx context.Context, work *decodedBatch) (batches []sourceBatch, _ error) {
	var total int64
	for len(d.data) > 0 && total < spanPartBytes {
		b, err := parseSourceBatch(d.data)
		if err != nil {
			return nil, err
		}
		if b.first < d.next {
			return nil, refuse(codeInvalidRecord, "it starts at offset %d, before the end of the previous batch", b.first)
		}
		if d.data = d.data[b.wireBytes:]; b.count == 0 {
			continue
		}
		work.batch = b.batch
		size, err := d.server.unpack(ctx, work)
		if err != nil {
			return nil, err
		}
		b.batch, d.next, total = work.batch, b.last+1, total+size+int64(len(work.records))
		bufferIsReused := len(d.data) > 0 && total < spanPartBytes
		if bufferIsReused && b.codec != records.Uncompressed {
			b.records = bytes.Clone(b.records)
		}
		batches = append(batches, b)
	}
	if len(batches) == 0 {
		return nil, nil
	}
	unusedBuffer := cap(work.memory.plain) - len(work.memory.plain)
	return batches, d.server.hold(ctx, work, total+int64(unusedBuffer))
}

// decodeSourceBatches leaves out the batches that have no record in [from, to).
func decodeSourceBatches(batches []sourceBatch, m *batchMemory, from, to int64) ([]topic.Batch, error) {
	var count, headers int
	for i := range batches {
		count, headers = count+batches[i].count, headers+batches[i].headers
	}
	m.records, m.headers = slices.Grow(m.records[:0], count), slices.Grow(m.headers[:0], headers)
	out, free := make([]topic.Batch, 0, len(batches)), *m
	for i := range batches {
		b, err := batches[i].decodeWithin(&free, from, to)
		if err != nil {
			return nil, err
		}
		free.records, free.headers = free.records[len(free.records):], free.headers[len(free.headers):]
		if len(b.Records) > 0 {
			out = append(out, b)
		}
	}
	return out, nil
}

package check

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// rowObject gathers the facts of the object, finds the row's chunk, and reads it if asked.
func (x *Explainer) rowObject(ctx context.Context, f *RowFacts, q *RowQuestion) (err error) {
	if f.Ref == nil || f.Ref.Key == "" {
		return nil
	}
	if f.Object, err = x.gather(ctx, f.Ref.Key); err != nil {
		return err
	}
	err = objread.Any(ctx, x.bucketsOf(f.Object), func(store *objstore.Store) error {
		o, err := readObject(ctx, store, f.Ref.Key)
		if err != nil {
			return err
		}
		for i := range o.footer.Chunks {
			c := &o.footer.Chunks[i]
			if c.Stream == f.Stream && c.Epoch == f.Epoch && c.First <= f.Seq && f.Seq <= c.Last {
				f.Chunk = &ChunkFact{Bucket: store.Name(), Offset: c.Offset, Stored: c.Stored, Raw: c.Raw, Codec: c.Codec.String(), First: c.First, Last: c.Last, chunk: *c}
			}
		}
		return nil
	})
	if err != nil && !isFinding(ctx, err) {
		return err
	}
	if f.Erased { // its transaction field can have a Kafka key
		return nil
	}
	if f.Chunk == nil || !q.Read && !f.Chunk.chunk.Codec.HasGaps() { // only the chunk shows which rows were cleaned
		return nil
	}
	return x.readRow(ctx, f)
}

// isFinding reports whether a failed read belongs in the explanation instead of ending it.
func isFinding(ctx context.Context, err error) bool {
	if objread.IsLost(err) {
		return true
	}
	return refused(err) && ctx.Err() == nil
}

// bucketsOf are the buckets that have an object, in their order.
func (x *Explainer) bucketsOf(f *KeyFacts) (stores []*objstore.Store) {
	for _, c := range f.Copies {
		for _, s := range x.Classes[c.Class] {
			if c.Exists && s.Name() == c.Bucket {
				stores = append(stores, s)
				break
			}
		}
	}
	return stores
}

// readRow decodes the chunk, from the first bucket that has it whole.
func (x *Explainer) readRow(ctx context.Context, f *RowFacts) error {
	var broken []string
	err := objread.Any(ctx, x.bucketsOf(f.Object), func(store *objstore.Store) error {
		read, err := readChunk(ctx, store, f)
		if err == nil {
			read.Bucket, f.Read = store.Name(), read
			return nil
		}
		broken = append(broken, fmt.Sprintf("%s: %v", store.Name(), err))
		return err
	})
	if err == nil {
		return nil
	}
	if !isFinding(ctx, err) {
		return fmt.Errorf("read %s: %w", f.Ref.Key, err)
	}
	f.Read = &ReadFact{Broken: strings.Join(broken, "; "), Unread: !objread.IsLost(err)}
	return nil
}

// readChunk reads it, and once more if its bytes are wrong.
func readChunk(ctx context.Context, store *objstore.Store, f *RowFacts) (read *ReadFact, err error) {
	c := &f.Chunk.chunk
	for look := 1; look <= 2; look++ {
		var body []byte
		if body, _, err = store.ReadRange(ctx, f.Ref.Key, c.Offset, c.Stored); err == nil {
			read, err = findRow(c, body, f.Seq)
		}
		if !unsound(err) {
			break
		}
	}
	return read, err
}

func findRow(c *segment.Chunk, stored []byte, seq segment.Seq) (*ReadFact, error) {
	raw, err := segment.DecodeChunk(c, stored)
	if err != nil {
		return nil, err
	}
	read := &ReadFact{}
	for batch, err := range segment.Frames(raw) {
		if err != nil {
			return nil, err
		}
		for i := range batch.Rows {
			read.Rows++
			if row := &batch.Rows[i]; row.Seq == seq {
				read.Found, read.Time, read.Txn, read.Payload = true, time.Unix(0, row.Time).UTC(), string(row.Txn), len(row.Payload)
			}
		}
	}
	for ; len(raw) > 0; raw = raw[segment.FrameLen(raw):] { // Frames has verified them
		f := segment.Frame{Payload: raw[segment.FrameHeaderBytes:segment.FrameLen(raw)]}
		if o, _ := f.Origin(); o.Gap && o.First <= uint64(seq) && uint64(seq) <= o.Last {
			read.Replaced = &SoundRows{segment.Seq(o.First), segment.Seq(o.Last), uint64(o.Count)}
		}
	}
	return read, nil
}

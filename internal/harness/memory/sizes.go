package memory

import (
	"context"
	"math"
	"strings"

	"github.com/strandline/strandline/catalog"
)

// lossGap is topic.LossGap, the length of the hole that an undelete leaves.
const lossGap = 1 << 32

// LiveBytes implements catalog.Sizer.
func (c *Catalog) LiveBytes(ctx context.Context) (n int64, _ error) {
	err := c.eachStoredRef(ctx, "LiveBytes", func(r *catalog.LiveRef) { n += liveBytes(r) })
	return n, err
}

// LiveObjects implements catalog.Sizer.
func (c *Catalog) LiveObjects(ctx context.Context, afterKey string, limit int) (out []catalog.LiveObject, _ error) {
	objects, err := c.ObjectSizes(ctx, "", afterKey, limit)
	for _, o := range objects {
		out = append(out, catalog.LiveObject{Key: o.Key, LiveBytes: o.LiveBytes})
	}
	return out, err
}

// ObjectSizes implements catalog.Sizer.
func (c *Catalog) ObjectSizes(ctx context.Context, prefix, after string, limit int) (out []catalog.ObjectSize, _ error) {
	err := c.eachStoredRef(ctx, "ObjectSizes", func(r *catalog.LiveRef) {
		if r.Key <= max(prefix, after) || !strings.HasPrefix(r.Key, prefix) {
			return
		}
		if len(out) == 0 || out[len(out)-1].Key != r.Key {
			out = append(out, catalog.ObjectSize{Key: r.Key})
		}
		o := &out[len(out)-1]
		o.Rows += int64(r.Rows)
		o.Chunks += int64(r.Chunks)
		o.Bytes += r.Stored
		o.LiveBytes += liveBytes(r)
		o.End = max(o.End, r.Offset+r.Stored)
	})
	return out[:min(len(out), catalog.PageSize(limit))], err
}

// StreamSizes implements catalog.Sizer.
func (c *Catalog) StreamSizes(ctx context.Context, prefix, after string, limit int) (out []catalog.StreamSize, _ error) {
	err := c.read(ctx, "StreamSizes", func(t *tx) error {
		for name, s := range t.streamName.from(max(prefix, after+"\x00")) {
			if !strings.HasPrefix(name, prefix) || len(out) == catalog.PageSize(limit) {
				break
			}
			size, err := t.streamSize(s)
			if err != nil {
				return err
			}
			out = append(out, size)
		}
		return nil
	})
	return out, err
}

func (t *tx) streamSize(s *streamRow) (catalog.StreamSize, error) {
	size := catalog.StreamSize{Name: s.Name}
	for k, ref := range t.ref.from(refKey{stream: s.ID}) {
		if k.stream != s.ID {
			break
		}
		r, err := t.live(ref)
		if err != nil {
			return size, err
		}
		if r.Key == "" || r.Dead(r.LiveFrom) {
			continue
		}
		live, all := liveSeqs(&r)
		rows := max(1, int64(math.Round(float64(r.Rows)*live/all)))
		if r.Codec.HasGaps() {
			rows = min(rows%lossGap, r.Raw)
		}
		size.Rows += rows
		size.Bytes += liveBytes(&r)
		prorated := live < all && float64(r.Rows) < all
		size.Estimated = size.Estimated || prorated || r.Codec.HasGaps()
	}
	return size, nil
}

// eachStoredRef visits the refs by key, except those of lost rows.
func (c *Catalog) eachStoredRef(ctx context.Context, verb string, visit func(*catalog.LiveRef)) error {
	return c.read(ctx, verb, func(t *tx) error {
		for _, ref := range t.refName.all() {
			r, err := t.live(ref)
			if err != nil {
				return err
			}
			if r.Key != "" {
				visit(&r)
			}
		}
		return nil
	})
}

// liveSeqs counts the sequence numbers of a ref that is not dead.
func liveSeqs(r *catalog.LiveRef) (live, all float64) {
	all = float64(r.Last - r.First + 1)
	if r.Straddles(r.LiveFrom) {
		return float64(r.Last - r.LiveFrom.Seq + 1), all
	}
	return all, all
}

func liveBytes(r *catalog.LiveRef) int64 {
	if r.Dead(r.LiveFrom) {
		return 0
	}
	live, all := liveSeqs(r)
	return 1 + int64(float64(r.Stored-1)*live/all)
}

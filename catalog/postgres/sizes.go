package postgres

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

// LiveBytes implements catalog.Sizer.
func (d *DB) LiveBytes(ctx context.Context) (n int64, err error) {
	err = d.read(ctx, "LiveBytes", func(t *tx) error {
		t.ask(column.AllLiveBytes, func(scan column.Scan) error { return scan(&n) })
		return nil
	})
	return n, err
}

// LiveObjects implements catalog.Sizer.
func (d *DB) LiveObjects(ctx context.Context, afterKey string, limit int) (out []catalog.LiveObject, err error) {
	err = d.read(ctx, "LiveObjects", func(t *tx) error {
		out = nil
		t.ask(column.LiveObjects+" AND o.key > $1 ORDER BY o.key LIMIT $2", func(scan column.Scan) error {
			var o catalog.LiveObject
			err := scan(&o.Key, &o.LiveBytes)
			out = append(out, o)
			return err
		}, plain(afterKey), int64(catalog.PageSize(limit)))
		return nil
	})
	return out, err
}

// StreamSizes pages through the sums of refs by stream, for strandline du.
func (d *DB) StreamSizes(ctx context.Context, prefix, after string, limit int) (out []catalog.StreamSize, err error) {
	err = d.read(ctx, "StreamSizes", func(t *tx) error {
		out = nil
		t.ask(column.StreamSizes, column.ScanStreamSize(&out), []byte(max(prefix, after)), []byte(column.PrefixEnd(prefix)), []byte(after), int64(catalog.PageSize(limit)))
		return nil
	})
	return out, err
}

// ObjectSizes pages through the sums of refs by object, for strandline du.
func (d *DB) ObjectSizes(ctx context.Context, prefix, after string, limit int) (out []catalog.ObjectSize, err error) {
	err = d.read(ctx, "ObjectSizes", func(t *tx) error {
		out = nil
		t.ask(column.ObjectSizes("off"), column.ScanObjectSize(&out), max(prefix, after), column.KeyPrefixEnd(prefix), int64(catalog.PageSize(limit)))
		return nil
	})
	return out, err
}

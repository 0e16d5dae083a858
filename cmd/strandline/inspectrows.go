package main

import (
	"context"
	"errors"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// printObjectRows prints the rows of every valid chunk, and then reports the corrupt ones.
func (a *app) printObjectRows(ctx context.Context, store *objstore.Store, key string) error {
	footer, err := segment.ReadFooter(func(n int64) ([]byte, int64, error) {
		tail, info, err := store.ReadSuffix(ctx, key, n)
		return tail, info.Size, err
	})
	if err != nil {
		return segment.InFile(err, key, 0)
	}
	p := newRowPrinter(a, true)
	var failed error
	for i := range footer.Chunks {
		c := &footer.Chunks[i]
		if segment.CheckStream(c.Stream) != nil {
			continue // reserved
		}
		stored, _, err := store.ReadRange(ctx, key, c.Offset, c.Stored)
		if err == nil {
			err = printChunk(p, c, stored)
		}
		if failed = errors.Join(failed, err); err != nil && !segment.IsStructural(err) {
			break
		}
	}
	return firstOf(p.flush(), failed)
}

func printChunk(p *rowPrinter, c *segment.Chunk, stored []byte) error {
	raw, err := segment.DecodeChunk(c, stored)
	if err != nil {
		return err
	}
	for batch, err := range segment.Frames(raw) {
		if err != nil {
			return err
		}
		for _, row := range batch.Rows {
			if err := p.row(c.Stream, &coldload.Row{Epoch: c.Epoch, Row: row}); err != nil {
				return err
			}
		}
	}
	return nil
}

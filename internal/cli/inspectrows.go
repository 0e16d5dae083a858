package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// printObjectRows prints the rows of every valid chunk, and then reports the corrupt ones.
func (a *diagnoseCommands) printObjectRows(ctx context.Context, b *backendFlags, store *objstore.Store, key string) error {
	tail, err := objread.Footer(ctx, store, objread.Object{Key: key})
	if err != nil {
		return segment.InFile(err, key, 0)
	}
	p := newRowPrinter(a.app, true)
	outcomes := sync.OnceValue(func() *txn.View {
		view, err := a.readOutcomes(ctx, b)
		if err != nil {
			fmt.Fprintf(a.err, "strandline: the outcomes of Kafka transactions are unknown: %v\n", err)
		}
		return view
	})
	var failed error
	for i := range tail.Footer.Chunks {
		c := &tail.Footer.Chunks[i]
		if segment.CheckStream(c.Stream) != nil {
			continue // reserved
		}
		stored, _, err := store.ReadRange(ctx, key, c.Offset, c.Stored)
		if err == nil {
			err = printChunk(p, c, stored, outcomes)
		}
		if failed = errors.Join(failed, err); err != nil && !segment.IsStructural(err) {
			break
		}
	}
	return firstOf(p.flush(), failed)
}

func (a *diagnoseCommands) readOutcomes(ctx context.Context, b *backendFlags) (_ *txn.View, err error) {
	t, err := b.open(ctx, a.app, node.ModeRead)
	if err != nil {
		return nil, err
	}
	defer func() { err = closing(err, t) }()
	return txn.NewOutcomes(t.Catalog).Refresh(ctx)
}

// inspectedRow is a row with its Kafka transaction, if it has one.
type inspectedRow struct {
	httpapi.Line
	Transaction txn.Number `json:"transaction,omitempty,string"`
	Outcome     string     `json:"outcome,omitempty"`
}

func inspectRow(c *segment.Chunk, row segment.Row, outcomes func() *txn.View) inspectedRow {
	out := inspectedRow{Line: httpapi.LineOf(c.Stream, &coldload.Row{Epoch: c.Epoch, Row: row})}
	record, _ := topic.FromRow(row)
	if n := txn.Number(record.Transaction); n != 0 && topic.PrefixOf(c.Stream) != "" {
		out.Transaction, out.Outcome = n, "unknown"
		if v := outcomes(); v != nil {
			out.Outcome = v.Of(n).String()
		}
	}
	return out
}

func printChunk(p *rowPrinter, c *segment.Chunk, stored []byte, outcomes func() *txn.View) error {
	raw, err := segment.DecodeChunk(c, stored)
	if err != nil {
		return err
	}
	for batch, err := range segment.Frames(raw) {
		if err != nil {
			return err
		}
		for _, row := range batch.Rows {
			if err := written(p.enc.Encode(inspectRow(c, row, outcomes))); err != nil {
				return err
			}
		}
	}
	return nil
}

package strandline

import (
	"context"
	"iter"

	"github.com/strandline/strandline/client"
)

// Receipts lists the receipts of erasures and purges, newest first.
func (db *DB) Receipts(ctx context.Context, o client.ReceiptOptions) iter.Seq2[client.Receipt, error] {
	return db.client.Receipts(ctx, o)
}

// FindReceipts returns the receipt with an ID, or else all with that reference, newest first. If
// there is none, the result is empty.
func (db *DB) FindReceipts(ctx context.Context, idOrReference string) ([]client.Receipt, error) {
	return db.client.FindReceipts(ctx, idOrReference)
}

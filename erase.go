package strandline

import (
	"context"

	"github.com/strandline/strandline/client"
)

// Erase permanently deletes the matching rows that were acknowledged before the call; see
// [client.Client.Erase]. Their bytes leave the bucket only while an auditor runs.
func (db *DB) Erase(ctx context.Context, r client.EraseRequest) (client.Erased, error) {
	if err := db.admit(true); err != nil {
		return client.Erased{}, operation{name: "erase"}.failed(err, false)
	}
	db.requests.Done() // the client's request counts itself
	return db.client.Erase(ctx, r)
}

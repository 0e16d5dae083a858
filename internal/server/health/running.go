package health

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/node"
)

// RunningWriters returns the sorted addresses of the writers with a lease or a recent heartbeat.
// An embedded writer has the empty address.
func RunningWriters(ctx context.Context, cat catalog.Catalog) ([]string, error) {
	tops, err := cat.Topologies(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the epochs: %w", err)
	}
	if len(tops) == 0 {
		return nil, nil
	}
	view, err := assign.Read(ctx, cat, node.Newest(tops).Epoch)
	if err != nil {
		return nil, err
	}
	addresses := map[string]bool{}
	for i := range view.Members {
		if m := &view.Members[i]; !m.Overdue() {
			addresses[m.Address] = true
		}
	}
	for i := range view.Shards {
		if row := &view.Shards[i].Row; view.Now.Before(row.LeaseEnd) && !assign.IsTaker(row.Owner) {
			addresses[row.Address] = true
		}
	}
	return sorted(addresses), nil
}

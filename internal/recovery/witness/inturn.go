package witness

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// turnPatience is about what a new database connection takes.
const turnPatience = 100 * time.Millisecond

// chainsInTurn lets concurrent checks share one database connection, unless waiting for it takes longer than opening more.
type chainsInTurn struct {
	catalog.Catalog
	turn turn
}

func (r chainsInTurn) Chain(ctx context.Context, c segment.Chain) (catalog.ChainRow, error) {
	waiting, cancel := context.WithTimeout(ctx, turnPatience)
	defer cancel()
	if r.turn.take(waiting) == nil {
		defer r.turn.release()
	}
	return r.Catalog.Chain(ctx, c)
}

// ShareConnection suits a catalog that opens a connection for each concurrent call. Call it before the first check.
func (m *Monitor) ShareConnection() { m.chains = chainsInTurn{m.cat, make(turn, 1)} }

package localtier

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/segment"
)

// fromSlot takes the state of a chain whose directory is gone: the consumers that the
// chain row has, and the producers as of its last absorbed slot. row is the chain's after
// all that stands was absorbed, and before the fence of the taker.
//
// The producers of a corrupt slot are forgotten:
// the error is structural then, the state stands without
// them, and it is for the caller to go on and tell. After any other error nothing is
// known: take the chain again.
func (c *carried) fromSlot(ctx context.Context, cat catalog.SlotPager, b absorb.Bucket, row catalog.ChainRow) error {
	producers, err := slotread.Producers(ctx, cat, b, row)
	if err != nil && !segment.IsStructural(err) {
		return fmt.Errorf("read the chain's producers: %w", err)
	}
	c.restart(row.Consumers, producers.List(), producers.Digests()...)
	return err
}

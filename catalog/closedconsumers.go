package catalog

import (
	"context"
	"slices"

	"github.com/strandline/strandline/segment"
)

// ClosedConsumers creates and removes consumers of closed chains, which have no owner to do it.
type ClosedConsumers interface {
	// SetClosedConsumer makes a consumer exist or not, and is idempotent. A new consumer starts at
	// the watermark. An open chain is ErrConflict.
	SetClosedConsumer(ctx context.Context, c segment.Chain, name string, exists bool) (ChainRow, error)
}

// SetConsumer returns a closed chain's consumers after SetClosedConsumer, and whether the
// slowest cursor changed.
func SetConsumer(row *ChainRow, name string, exists bool) (cs []segment.Consumer, slowest bool, err error) {
	const verb = "SetClosedConsumer"
	if !row.Closed {
		return nil, false, Conflict(verb, "chain closed", "a closed chain", "open: send the request to its owner")
	}
	if err := segment.CheckConsumer(name); err != nil {
		return nil, false, Invalid(verb, "%v", err)
	}
	cs = slices.DeleteFunc(slices.Clone(row.Consumers), func(k segment.Consumer) bool { return k.Name == name })
	if exists {
		cs = MergeConsumers(row.Consumers, append(cs, segment.Consumer{Name: name}), row.WatermarkSeq)
	}
	if len(cs) > segment.MaxConsumers {
		return nil, false, Invalid(verb, "chain %s already has %d consumers: delete an unused one", row.Chain, segment.MaxConsumers)
	}
	return cs, SlowestCursor(cs) != SlowestCursor(row.Consumers), nil
}

package serial

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Chain reads one chain.
func (c *Catalog) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	return read(ctx, c, "Chain", func(t tx) (catalog.ChainRow, error) { return t.Chain(chain) })
}

// Chains lists all chains by epoch and shard.
func (c *Catalog) Chains(ctx context.Context) ([]catalog.ChainRow, error) {
	return read(ctx, c, "Chains", tx.Chains)
}

// updateChain reads a chain's row, lets change modify it, and stores it.
func (c *Catalog) updateChain(ctx context.Context, op string, chain segment.Chain, change func(tx, *catalog.ChainRow) error) (catalog.ChainRow, error) {
	return write(ctx, c, op, func(t tx) (catalog.ChainRow, error) {
		row, err := t.Chain(chain)
		if err != nil {
			return row, err
		}
		if err := change(t, &row); err != nil {
			return row, err
		}
		return row, t.PutChain(&row)
	})
}

// AcquireChain is the compare-and-set on a chain's term.
func (c *Catalog) AcquireChain(ctx context.Context, a catalog.Acquire) (catalog.ChainRow, error) {
	return c.updateChain(ctx, "AcquireChain", a.Chain, func(t tx, row *catalog.ChainRow) error {
		epoch, err := t.Topology(a.Epoch)
		if err != nil {
			return err
		}
		var takeover string
		*row, takeover, err = catalog.AcquireRow(*row, &a, epoch, t.Now())
		if err != nil {
			return err
		}
		if takeover != "" {
			if err := t.audit("takeover", a.Chain.String(), takeover); err != nil {
				return err
			}
		}
		return t.BeginTerm(row)
	})
}

// RenewChain extends the lease of the chain's owner.
func (c *Catalog) RenewChain(ctx context.Context, chain segment.Chain, owner segment.UUID, term segment.Term, lease time.Duration) (catalog.ChainRow, error) {
	if lease <= 0 {
		return catalog.ChainRow{}, catalog.Invalid("RenewChain", "lease %v", lease)
	}
	return c.setLease(ctx, "RenewChain", catalog.Claim{Chain: chain, Owner: owner, Term: term}, lease)
}

// ReleaseChain ends the lease. The owner stays recorded, and may resume.
func (c *Catalog) ReleaseChain(ctx context.Context, chain segment.Chain, owner segment.UUID, term segment.Term) error {
	_, err := c.setLease(ctx, "ReleaseChain", catalog.Claim{Chain: chain, Owner: owner, Term: term}, 0)
	return err
}

func (c *Catalog) setLease(ctx context.Context, op string, claim catalog.Claim, lease time.Duration) (catalog.ChainRow, error) {
	return c.updateChain(ctx, op, claim.Chain, func(t tx, row *catalog.ChainRow) error {
		if err := catalog.CheckOwner(op, row, claim); err != nil {
			return err
		}
		row.LeaseEnd = t.Now().Add(lease)
		return nil
	})
}

// AckClosed moves a consumer's cursor on a closed chain.
func (c *Catalog) AckClosed(ctx context.Context, chain segment.Chain, consumer string, seq segment.Seq) (catalog.ChainRow, error) {
	return ChangeConsumers(ctx, c, "AckClosed", chain, func(row *catalog.ChainRow) ([]segment.Consumer, bool, error) {
		return catalog.AckCursor(row, consumer, seq)
	})
}

// SetClosedConsumer creates or deletes a consumer of a closed chain.
func (c *Catalog) SetClosedConsumer(ctx context.Context, chain segment.Chain, name string, exists bool) (catalog.ChainRow, error) {
	return ChangeConsumers(ctx, c, "SetClosedConsumer", chain, func(row *catalog.ChainRow) ([]segment.Consumer, bool, error) {
		return catalog.SetConsumer(row, name, exists)
	})
}

// ConsumerChange returns a chain's new consumers, and whether the slowest cursor has moved.
type ConsumerChange func(*catalog.ChainRow) (consumers []segment.Consumer, slowestMoved bool, err error)

// ChangeConsumers replaces a chain's consumers, and arms its trim-check if that may free slots.
// It is not a method, because the drivers would export it.
func ChangeConsumers(ctx context.Context, c *Catalog, op string, chain segment.Chain, change ConsumerChange) (catalog.ChainRow, error) {
	return c.updateChain(ctx, op, chain, func(t tx, row *catalog.ChainRow) error {
		consumers, slowestMoved, err := change(row)
		if err != nil {
			return err
		}
		row.Consumers = consumers
		if !slowestMoved {
			return nil
		}
		return t.armTrimCheck(chain)
	})
}

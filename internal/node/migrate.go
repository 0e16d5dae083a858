package node

import (
	"context"

	"github.com/strandline/strandline/internal/catalog/formatlevel"
)

// migrate raises an old deployment's format level. It logs that, because it cannot be undone.
func (n *Node) migrate(ctx context.Context) error {
	before, err := formatlevel.Read(ctx, n.Catalog)
	if err != nil {
		return err
	}
	if err := formatlevel.Migrate(ctx, n.Catalog, n.Classes, formatlevel.RefuseIfSeen); err != nil {
		return err
	}
	if before >= formatlevel.Oldest || n.Logger == nil {
		return nil
	}
	epochs, err := n.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	if isNew := len(epochs) == 0; !isNew {
		n.Logger.Warn("migrated the deployment to format level 0.7.0; releases up to 0.6.0 can no longer open it")
	}
	return nil
}

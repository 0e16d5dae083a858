package node

import (
	"cmp"
	"context"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/settle"
)

// AuditorConfig configures the background jobs. The zero value selects the defaults.
type AuditorConfig struct {
	Duties auditor.Config
	Settle settle.Config
	Limits auditor.Limits
	// Once skips the journal update at the start, for a caller that ends with RepairJournal.
	Once bool
	// Room pauses compaction while the disk is nearly full. It may be nil.
	Room *RewriteRoom
	// Around and Trace instrument each pass of a duty and each compaction job. They may be nil.
	Around aroundDuty
	Trace  func(ctx context.Context, key string) (context.Context, func(settle.Traced))
}

// NewAuditor wires an auditor with its budget and settler.
func (n *Node) NewAuditor(cfg AuditorConfig) (*auditor.Auditor, error) {
	id, base := n.newID(), n.Catalog
	if n.Witness != nil {
		base = witness.RegisteredOnly(base)
	}
	budget, err := auditor.NewBudget(auditor.BudgetDeps{
		ID: id, Catalog: base, Clock: n.now, Lease: cfg.Duties.Lease, Movers: cfg.Duties.Movers(),
	}, cfg.Limits)
	if err != nil {
		return nil, err
	}
	recording := journal.New(base, n.Classes).AuditorCatalog()
	settler, err := settle.New(settle.Deps{
		Catalog: recording, Classes: n.Classes, Clock: n.now, Logger: n.log(),
		NewNonce: n.newID, NewUUID: func() uuid.UUID { return uuid.Must(uuid.NewV7()) }, Budget: budget, Trace: cfg.Trace,
	}, n.heap.Settler(cfg.Settle))
	if err != nil {
		return nil, err
	}
	if cfg.Room != nil {
		cfg.Around = cfg.Room.around(cfg.Around)
	}
	cfg.Duties.CleanKeyBytes = cmp.Or(cfg.Duties.CleanKeyBytes, n.heap.Share(6, auditor.DefaultCleanKeyBytes))
	cfg.Around = n.maintainingJournal(cfg.Around, cfg.Once)
	return auditor.New(auditor.Deps{
		ID: id, Catalog: recording, Classes: n.Classes, Settler: settler, Budget: budget, Logger: n.log(), Clock: n.now, Around: cfg.Around,
		Expirer: n.newExpirer(base),
	}, cfg.Duties)
}

func (n *Node) newExpirer(cat catalog.Catalog) *streamops.Manager {
	m := streamops.New(cat, n.Classes, nil)
	m.SizeCaches(n.heap.StreamCaches())
	if n.standsIn {
		m.AssumeNoWriters()
	}
	return m
}

package node

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// journalEvery bounds how far a rebuild sets back stream cursors while an auditor runs.
const journalEvery = 5 * time.Minute

// journalCheckEvery separates an auditor's searches for gaps. Each reads up to a few thousand records.
const journalCheckEvery = 6 * time.Hour

// journalAtClose is how long the journal may delay a shutdown.
const journalAtClose = time.Second

// cutAtClose is longer, because a rebuild without that cut undoes commits.
const cutAtClose = 5 * time.Second

// NewCuts returns a writer of transactions' outcomes, which Close flushes.
func (n *Node) NewCuts() *journal.Cuts {
	cuts := journal.NewCuts(n.Catalog, n.Classes)
	n.OnClose(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), cutAtClose)
		defer cancel()
		if err := cuts.Close(ctx); err != nil {
			n.log().Warn("could not record the last transactions in the bucket; run strandline auditor --once before a backup", "error", err)
		}
		return nil
	})
	return cuts
}

// MaintainJournal brings the bucket's recovery journal up to date.
func (n *Node) MaintainJournal(ctx context.Context) error {
	if err := dbsession.Run(ctx, n.Catalog, journal.New(n.Catalog, n.Classes).Maintain); err != nil {
		return fmt.Errorf("update the recovery journal: %w", err)
	}
	return nil
}

// RepairJournal is MaintainJournal, and then writes a checkpoint if a record that a rebuild needs is missing or corrupt.
func (n *Node) RepairJournal(ctx context.Context) error {
	if err := n.MaintainJournal(ctx); err != nil {
		return err
	}
	gaps, err := journal.New(n.Catalog, n.Classes).FindGaps(ctx, 1)
	if err != nil {
		return fmt.Errorf("check the recovery journal: %w", err)
	}
	if len(gaps) == 0 {
		return nil
	}
	n.log().Warn("records of the recovery journal are missing or corrupt; replacing them with a checkpoint. Check that nothing else deletes from the bucket", "records", len(gaps), "key", gaps[0].Key)
	if err := journal.RequestCheckpoint(ctx, n.Catalog); err != nil {
		return fmt.Errorf("repair the recovery journal: %w", err)
	}
	return n.MaintainJournal(ctx)
}

// maintainingJournal adds MaintainJournal to Close, and to the sweep duty, whose passes never overlap.
// The first pass, and one every journalCheckEvery, repairs the journal too.
func (n *Node) maintainingJournal(next aroundDuty, once bool) aroundDuty {
	n.OnClose(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), journalAtClose)
		defer cancel()
		if err := n.MaintainJournal(ctx); err != nil {
			n.log().Info("the next auditor will update the recovery journal", "error", err)
		}
		return nil
	})
	var last, checked time.Time
	if once {
		last, checked = n.now(), n.now()
	}
	return func(ctx context.Context, duty string, run func(context.Context) (int, error)) (int, error) {
		both := func(ctx context.Context) (int, error) {
			worked, err := run(ctx)
			if err != nil || duty != string(catalog.DutySweep) || n.now().Sub(last).Abs() < journalEvery {
				return worked, err
			}
			last = n.now()
			if last.Sub(checked).Abs() < journalCheckEvery {
				return worked, n.MaintainJournal(ctx)
			}
			if err := n.RepairJournal(ctx); err != nil {
				return worked, err
			}
			checked = last
			return worked, nil
		}
		if next == nil {
			return both(ctx)
		}
		return next(ctx, duty, both)
	}
}

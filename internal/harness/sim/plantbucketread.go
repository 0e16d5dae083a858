package sim

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/objstore"
)

// bucketReadPlants break the listing of a read without the catalog, or its temporary catalog.
func bucketReadPlants() []Plant {
	inListing := func(name string, rule Rule, actions func(*backupScript), wrap func(*stepStore) objstore.Driver) Plant {
		return Plant{Name: "index: " + name, Rules: []Rule{rule}, tune: withoutCatalog(interrupted(stepDataAgain, actions)), plant: wrapBackupRequests(wrap)}
	}
	inCatalog := func(name string, change func(context.Context, catalog.StateStore) error) Plant {
		return Plant{
			Name: "index: " + name, Rules: []Rule{ruleIndexCommitted}, tune: withoutCatalog(interruptedWithTopics(stepData, transactionsEndBetweenReads)),
			plant: func(cfg *Config) { cfg.Hooks.Index = change },
		}
	}
	readSlots := func(s *backupScript) {
		s.publishSlots()
		s.snapshot()
	}
	return []Plant{
		inListing("no listing of slots", ruleBackupRows, readSlots, findsNoObject(stepSlots, stepSlotsAgain)),
		inListing("no heads", ruleBackupDeletes, expiryDuringRounds, findsNoObject(stepHeads)),
		inCatalog("open transactions are undone", changeLanes(func(u *txn.Update) { u.Jump(0) })),
		inCatalog("open transactions are visible", changeLanes(func(u *txn.Update) { u.Head.Open, u.Head.Next = nil, u.Head.Next+100*txn.Lanes })),
		inCatalog("aborts are visible", changeLanes(func(u *txn.Update) { u.Head.Aborts = 0 })),
		inCatalog("commits stay open", changeLanes(func(u *txn.Update) { u.Head.Next, u.Head.Aborts = 0, 0 })),
	}
}

func changeLanes(change func(*txn.Update)) func(context.Context, catalog.StateStore) error {
	return func(ctx context.Context, state catalog.StateStore) error {
		heads, err := txn.ReadHeads(ctx, state)
		if err != nil {
			return err
		}
		var changes []catalog.StateChange
		for l := range heads.Lanes {
			u := txn.NewUpdate(nil, heads.Lanes[l], time.Now())
			change(u)
			changes = append(changes, u.Changes()...)
		}
		_, err = state.UpdateState(ctx, changes...)
		return err
	}
}

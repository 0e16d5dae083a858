package sim

import (
	"context"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// rollbackPlants each disable one guard against a stale or lost catalog. roles lists the first
// letters of the affected processes.
func rollbackPlants() []Plant {
	rules := []Rule{ruleRollback}
	above := func(name, roles string, rules []Rule, wrap func(catalog.Catalog) catalog.Catalog) Plant {
		return Plant{Name: name, Rules: rules, plant: func(cfg *Config) {
			cfg.Hooks.Above = func(name string, c catalog.Catalog) catalog.Catalog {
				if !strings.Contains(roles, name[:1]) {
					return c
				}
				return wrap(c)
			}
		}}
	}
	blind := func(name, prefix string) Plant {
		return Plant{Name: name, Rules: rules, plant: func(cfg *Config) {
			cfg.Hooks.Requests = func(name string, d objstore.Driver) objstore.Driver {
				if name != "end" {
					return d
				}
				return findsNothing{d, prefix}
			}
		}}
	}
	skips := func(c catalog.Catalog) catalog.Catalog { return skipsWitness{c, witness.ErrNoWitness} }
	// A pass that is bound to its session would stop before the second read.
	trustsAcrossSessions := func(c catalog.Catalog) catalog.Catalog { return trusting(noSessions{c}) }
	deletes := []Rule{"I2", ruleCondemn}
	return []Plant{
		above("a term that the witness does not record", "wao", rules, skips).in(restarts(60)),
		above("a delete that the witness does not record", "wao", deletes, skips).in(scripted(restoreAfterDeletes)),
		above("a trim that the witness does not record", "o", rules, skips).in(scripted(restoreAfterTrim)),
		above("a witness published before its commit", "w", rules, func(c catalog.Catalog) catalog.Catalog { return skipsWitness{c, nil} }),
		above("a term not read again after the witness", "w", rules, func(c catalog.Catalog) catalog.Catalog { return &trustsCommits{Catalog: c} }).in(restarts(0)),
		above("a condemn not read again after the witness", "a", deletes, trustsAcrossSessions).in(failover("CondemnKey", 0)),
		above("a stale catalog without an alarm", "ae", rules, func(c catalog.Catalog) catalog.Catalog { return keepsQuiet{c} }).in(scripted(restoreAfterDeletes)),
		blind("a reader that ignores the witness", witness.Key).in(scripted(restoreAfterTrim)),
		blind("a reader that ignores unregistered slots", segment.SegPrefix).in(scripted(forgottenFence)),
		Plant{Name: "a trim acknowledged without a journal entry", Rules: rules, plant: func(cfg *Config) { cfg.Hooks.NoJournal = true }}.in(scripted(dropAfterTrim)),
	}
}

// failover makes the catalog lose a commit of the given operation and the steps after it.
func failover(verb string, steps int) func(*Config) {
	return func(cfg *Config) {
		cfg.Rollback, cfg.Drop, cfg.failoverAt, cfg.failoverSteps = true, false, verb, steps
		cfg.Span, cfg.Events, cfg.Trims = 3*time.Minute, 0, 10
	}
}

// restarts makes the catalog lose the term of a single writer that crashes often.
func restarts(steps int) func(*Config) {
	return func(cfg *Config) {
		failover("AcquireChain", steps)(cfg)
		cfg.Writers, cfg.Auditors, cfg.Readers, cfg.Followers, cfg.Trims = 1, 0, 0, 0, 0
		cfg.Rates = Rates{Crash: 15}
	}
}

// findsNothing reports the objects with a prefix as missing.
type findsNothing struct {
	objstore.Driver
	prefix string
}

func (d findsNothing) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if strings.HasPrefix(key, d.prefix) {
		return nil, objstore.Info{}, &objstore.Error{Op: string(objstore.OpGet), Key: key, Kind: objstore.ErrNotFound}
	}
	return d.Driver.Get(ctx, key, r, ifMatch)
}

// skipsWitness returns result instead of committing a mark.
type skipsWitness struct {
	catalog.Catalog
	result error
}

func (c skipsWitness) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if changes[0].Key == witness.StateKey {
		return make([]catalog.StateRecord, len(changes)), c.result
	}
	return c.Catalog.UpdateState(ctx, changes...)
}

// trustsCommits assumes that its acquires and condemns are still in the catalog.
type trustsCommits struct {
	catalog.Catalog
	committed sync.Map // chain rows by chain, and true by condemned key
}

// trusting disables the second read before a delete, which would also stop a missing condemn.
func trusting(c catalog.Catalog) catalog.Catalog { return &trustsCommits{Catalog: c} }

func (c *trustsCommits) CondemnIntent(ctx context.Context, m catalog.MarkerRef) (catalog.Verdict, catalog.Intent, error) {
	verdict, intent, err := c.Catalog.CondemnIntent(ctx, m)
	if verdict == catalog.Condemned {
		c.committed.Store(m.ID, true)
	}
	return verdict, intent, err
}

func (c *trustsCommits) AcquireChain(ctx context.Context, a catalog.Acquire) (catalog.ChainRow, error) {
	row, err := c.Catalog.AcquireChain(ctx, a)
	if err == nil {
		c.committed.Store(a.Chain, row)
	}
	return row, err
}

func (c *trustsCommits) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	row, err := c.Catalog.Chain(ctx, chain)
	if acquired, ok := c.committed.Load(chain); ok && row.Term < acquired.(catalog.ChainRow).Term {
		row = acquired.(catalog.ChainRow)
	}
	return row, err
}

func (c *trustsCommits) CondemnKey(ctx context.Context, m catalog.MarkerRef) error {
	err := c.Catalog.CondemnKey(ctx, m)
	if err == nil {
		c.committed.Store(m.ID, true)
	}
	return err
}

func (c *trustsCommits) Intent(ctx context.Context, key string) (catalog.Intent, error) {
	if _, ok := c.committed.LoadAndDelete(key); ok {
		return catalog.Intent{Key: key, State: catalog.IntentCondemned}, nil
	}
	return c.Catalog.Intent(ctx, key)
}

// keepsQuiet drops the alarm.
type keepsQuiet struct{ catalog.Catalog }

func (c keepsQuiet) Audit(ctx context.Context, kind, subject, detail string) error {
	if kind == "rolled-back" {
		return nil
	}
	return c.Catalog.Audit(ctx, kind, subject, detail)
}

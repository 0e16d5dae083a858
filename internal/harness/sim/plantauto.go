package sim

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// autoPlants each disable one guard of automatic assignment.
func autoPlants() []Plant {
	plant := func(name string, rule Rule, tune func(*Config), wrap func(catalog.Catalog) catalog.Catalog) Plant {
		return Plant{Name: "auto: " + name, Rules: []Rule{rule}, plant: func(cfg *Config) {
			cfg.Hooks.Above = func(role string, c catalog.Catalog) catalog.Catalog {
				if role[0] != 'w' {
					return c
				}
				return memory.Unbatched(wrap(c))
			}
		}}.in(tune)
	}
	return []Plant{
		plant("local rows are not recorded", ruleStranded, incident(failedDrain).tune, func(c catalog.Catalog) catalog.Catalog { return omitsLocal{c} }),
		plant("local rows are accepted after a takeover", ruleStranded, incident(ownerWakesDuringTakeover).tune, ignoresTakeover),
		plant("a claim ignores the version", ruleStranded, incident(ownerWakesDuringTakeover).tune, func(c catalog.Catalog) catalog.Catalog { return claimsBlindly{c} }),
		plant("a failed drain counts as clean", ruleStranded, incident(failedDrain).tune, func(c catalog.Catalog) catalog.Catalog { return releasesAlways{c} }),
		plant("heartbeats are ignored", ruleRobbed, incident(catalogOutage).tune, func(c catalog.Catalog) catalog.Catalog { return &ignoresHeartbeats{Catalog: c} }),
		plant("an outage counts as silence", ruleRobbed, incident(catalogOutage).tune, func(c catalog.Catalog) catalog.Catalog { return &ignoresOutage{Catalog: c} }),
		plant("a cloned disk counts as a restart", ruleEarlyMove, scenario(clonedDisk, 1, 1), func(c catalog.Catalog) catalog.Catalog { return forgetsOwner{c} }),
		plant("a flapping member counts as stable", ruleEarlyMove, scenario(flappingMember, 1, 2), func(c catalog.Catalog) catalog.Catalog { return alwaysStable{c} }),
		plant("leases end by the catalog's clock", ruleEarlyMove, scenario(catalogClockStep, 2, 1), func(c catalog.Catalog) catalog.Catalog { return &trustsCatalogClock{Catalog: c} }),
		plant("a thawed owner trusts its lease", ruleStaleOwner, scenario(thawedOwner, 2, 1), func(c catalog.Catalog) catalog.Catalog { return skipsConfirmation{c} }),
		Plant{Name: "auto: a failed bucket probe is ignored", Rules: []Rule{ruleEarlyMove}, plant: func(cfg *Config) {
			cfg.Hooks.Requests = func(role string, d objstore.Driver) objstore.Driver {
				if role[0] != 'w' {
					return d
				}
				return ignoresProbe{d}
			}
		}}.in(scenario(bucketOutage, 2, 1)),
		Plant{Name: "auto: a reshard ignores local rows", Rules: []Rule{ruleStranded}, plant: func(cfg *Config) {
			cfg.Hooks.Above = func(role string, c catalog.Catalog) catalog.Catalog {
				if !strings.HasPrefix(role, "op") {
					return c
				}
				return memory.Unbatched(editsClaims{c, func(claim *assign.Claim) { claim.Local = false }})
			}
		}}.in(scenario(reshardWithFrozenOwner, 1, 1)),
	}
}

// editClaim returns the value of a record, edited if it is a claim.
func editClaim(key string, value []byte, edit func(*assign.Claim)) []byte {
	if !strings.HasPrefix(key, assign.ClaimPrefix) || value == nil {
		return value
	}
	claim := assign.ClaimOf(catalog.StateRecord{Value: value})
	edit(&claim)
	value, _ = json.Marshal(claim) // no field can fail to encode
	return value
}

type omitsLocal struct{ catalog.Catalog }

func (c omitsLocal) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	changes[0].Value = editClaim(changes[0].Key, changes[0].Value, func(c *assign.Claim) { c.Local = false })
	return c.Catalog.UpdateState(ctx, changes...)
}

// ignoresTakeover does not see that a taker has claimed the next term.
func ignoresTakeover(c catalog.Catalog) catalog.Catalog {
	return editsClaims{c, func(claim *assign.Claim) { claim.Preempts = false }}
}

// editsClaims changes every claim that is read.
type editsClaims struct {
	catalog.Catalog
	edit func(*assign.Claim)
}

func (c editsClaims) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	r, err := c.Catalog.GetState(ctx, key)
	r.Value = editClaim(key, r.Value, c.edit)
	return r, err
}

func (c editsClaims) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	page, err := c.Catalog.ListState(ctx, prefix, after, limit)
	for i, r := range page.Records {
		page.Records[i].Value = editClaim(r.Key, r.Value, c.edit)
	}
	return page, err
}

type claimsBlindly struct{ catalog.Catalog }

func (c claimsBlindly) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if strings.HasPrefix(changes[0].Key, assign.ClaimPrefix) {
		changes[0].Expect = catalog.AnyVersion
	}
	return c.Catalog.UpdateState(ctx, changes...)
}

// releasesAlways treats the shards of a draining member as released.
type releasesAlways struct{ catalog.Catalog }

func (c releasesAlways) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	page, err := c.Catalog.ListState(ctx, prefix, after, limit)
	for i, r := range page.Records {
		page.Records[i].Value = editClaim(r.Key, r.Value, func(claim *assign.Claim) {
			if slices.ContainsFunc(page.Records, func(r catalog.StateRecord) bool {
				var m assign.Member
				return r.Key == assign.MemberPrefix+claim.Member && json.Unmarshal(r.Value, &m) == nil && m.Draining
			}) {
				claim.Local, claim.Released = false, true
			}
		})
	}
	return page, err
}

// ignoresHeartbeats sees no change in the records of other members.
type ignoresHeartbeats struct {
	catalog.Catalog
	self string
}

func (c *ignoresHeartbeats) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if isHeartbeat(changes[0]) {
		c.self = changes[0].Key
	}
	return c.Catalog.UpdateState(ctx, changes...)
}

func (c *ignoresHeartbeats) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	page, err := c.Catalog.ListState(ctx, prefix, after, limit)
	for i, r := range page.Records {
		if strings.HasPrefix(r.Key, assign.MemberPrefix) && r.Key != c.self {
			page.Records[i].Version = 1
		}
	}
	return page, err
}

func isHeartbeat(c catalog.StateChange) bool {
	return !c.Delete && strings.HasPrefix(c.Key, assign.MemberPrefix)
}

// ignoresOutage keeps planning on the last view while the catalog is unreachable.
type ignoresOutage struct {
	catalog.Catalog
	mu     sync.Mutex
	chains []catalog.ChainRow
	page   catalog.StatePage
	self   string
}

func (c *ignoresOutage) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if !isHeartbeat(changes[0]) {
		return c.Catalog.UpdateState(ctx, changes...)
	}
	c.self, changes[0].Expect = changes[0].Key, catalog.AnyVersion
	stored, err := c.Catalog.UpdateState(ctx, changes...)
	if err != nil {
		stored = []catalog.StateRecord{{Key: c.self}}
	}
	return stored, nil
}

func (c *ignoresOutage) Chains(ctx context.Context) ([]catalog.ChainRow, error) {
	rows, err := c.Catalog.Chains(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.chains = rows
	}
	return c.chains, nil
}

func (c *ignoresOutage) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	page, err := c.Catalog.ListState(ctx, prefix, after, limit)
	if !strings.HasPrefix(assign.MemberPrefix, prefix) {
		return page, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.page = page
	}
	for i, r := range c.page.Records {
		if r.Key == c.self {
			c.page.Records[i].Version++
		}
	}
	return c.page, nil
}

// forgetsOwner does not remember that it saw a silent owner running.
type forgetsOwner struct{ catalog.Catalog }

func (c forgetsOwner) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	page, err := c.Catalog.ListState(ctx, prefix, after, limit)
	for i, r := range page.Records {
		page.Records[i].Value = editClaim(r.Key, r.Value, func(claim *assign.Claim) {
			if slices.ContainsFunc(page.Records, func(r catalog.StateRecord) bool {
				return r.Key == assign.MemberPrefix+claim.Member && page.Now.Sub(r.Updated) > assign.DeadAfter/2
			}) {
				claim.Member = "unknown"
			}
		})
	}
	return page, err
}

// alwaysStable reports itself stable from its first heartbeat.
type alwaysStable struct{ catalog.Catalog }

func (c alwaysStable) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	var m assign.Member
	if isHeartbeat(changes[0]) && json.Unmarshal(changes[0].Value, &m) == nil {
		m.Stable = true
		changes[0].Value = m.Put().Value
	}
	return c.Catalog.UpdateState(ctx, changes...)
}

// trustsCatalogClock makes each lease look new, so that the planner recomputes its deadline
// from the catalog's clock in every round.
type trustsCatalogClock struct {
	catalog.Catalog
	reads atomic.Int64
}

func (c *trustsCatalogClock) Chains(ctx context.Context) ([]catalog.ChainRow, error) {
	rows, err := c.Catalog.Chains(ctx)
	for i := range rows {
		rows[i].LeaseEnd = rows[i].LeaseEnd.Add(time.Duration(c.reads.Add(1)))
	}
	return rows, err
}

// skipsConfirmation serves a read without asking the catalog whether a later term exists.
type skipsConfirmation struct{ catalog.Catalog }

func (c skipsConfirmation) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	if ctx.Value(thawRead{}) != nil {
		return catalog.StateRecord{}, catalog.ErrNotFound
	}
	return c.Catalog.GetState(ctx, key)
}

func (c skipsConfirmation) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	if ctx.Value(thawRead{}) != nil {
		return catalog.ChainRow{Chain: chain}, nil
	}
	return c.Catalog.Chain(ctx, chain)
}

// ignoresProbe treats a failed read of the probed object as a response from the bucket.
type ignoresProbe struct{ objstore.Driver }

func (d ignoresProbe) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	body, info, err := d.Driver.Get(ctx, key, r, ifMatch)
	if err != nil && key == segment.HeadKey(segment.Chain{Epoch: 1}) {
		err = &objstore.Error{Op: string(objstore.OpGet), Key: key, Kind: objstore.ErrNotFound}
	}
	return body, info, err
}

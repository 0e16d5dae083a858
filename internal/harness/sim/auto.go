package sim

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/localtier"
)

const (
	// ruleStranded: no shard is taken before its lease ends while a row acknowledged as local
	// is unpublished, and no such row is acknowledged afterwards.
	ruleStranded Rule = "stranded"
	// ruleRobbed: a shard is taken only from a writer that the taker itself saw to be silent.
	ruleRobbed Rule = "robbed"
)

// silentReads is the fewest counted reads that can span assign.DeadAfter without an outage between them.
const silentReads = 3

// WithAutoWriters returns the run with automatic writers. In every fourth seed one stays static.
func (c Config) WithAutoWriters() Config {
	c.auto, c.Writers, c.Shards = true, 3, 2+uint32(c.Seed%3)
	c.Auditors, c.Followers, c.Span, c.Events = 1, 0, 4*time.Minute, 16
	c.Lease, c.SegmentAge = 40*time.Second, 20*time.Second
	// Heartbeats multiply the steps, so faults drawn per step must be rarer.
	c.Rates.Wait, c.Rates.Crash = 10, min(c.Rates.Crash, 1)
	return c
}

func (p *process) automatic() bool {
	cfg := &p.sim.cfg
	return cfg.auto && p.name[0] == 'w' && (p.name != "w3" || cfg.Seed%4 != 0 || cfg.brokers)
}

// assignmentChecker sees an automatic writer's catalog calls as they are applied.
type assignmentChecker struct {
	catalog.Catalog
	p        *process
	reads    int // counted at most about once per heartbeat
	readAt   time.Time
	members  map[string]sighting
	acquired []catalog.ChainRow
}

// sighting is what one process has read of a member.
type sighting struct {
	version int64
	read    int  // the first read that returned this version
	gaveWay bool // it was silent for long enough, or reported that it failed to open a shard or had stalled
	member  assign.Member
	at      time.Time // of that read
}

func (p *process) checkAssignment(c catalog.Catalog) catalog.Catalog {
	if !p.automatic() {
		return c
	}
	return &assignmentChecker{Catalog: c, p: p, members: map[string]sighting{}}
}

func (c *assignmentChecker) silent(id string) bool {
	seen := c.members[id]
	down := seen.member.Quick && time.Since(seen.at) >= assign.DownAfter && c.p.probeFailed(seen.member, seen.at)
	return down || seen.gaveWay || c.reads-seen.read >= silentReads
}

func (c *assignmentChecker) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	page, err := c.Catalog.ListState(ctx, prefix, after, limit)
	if !strings.HasPrefix(assign.MemberPrefix, prefix) {
		return page, err
	}
	for _, r := range page.Records {
		var m assign.Member
		if id, ok := strings.CutPrefix(r.Key, assign.MemberPrefix); ok && r.Version != c.members[id].version && json.Unmarshal(r.Value, &m) == nil {
			wasSilent := c.members[id].version != 0 && c.silent(id)
			c.members[id] = sighting{r.Version, c.reads, len(m.Failed) > 0 || m.Stalled || wasSilent, m, time.Now()}
		}
	}
	if time.Since(c.readAt) >= assign.Heartbeat*9/10 {
		c.reads, c.readAt = c.reads+1, time.Now()
	}
	return page, err
}

func (c *assignmentChecker) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if len(changes) == 1 && isHeartbeat(changes[0]) {
		return c.applyHeartbeat(ctx, changes[0])
	}
	if len(changes) != 1 || changes[0].Delete || !strings.HasPrefix(changes[0].Key, assign.ClaimPrefix) {
		return c.Catalog.UpdateState(ctx, changes...)
	}
	before, _ := c.GetState(ctx, changes[0].Key) // zero if there is none
	k, old := c.p.sim.check, assign.ClaimOf(before)
	if old.Local && assign.ClaimOf(catalog.StateRecord{Value: changes[0].Value}).Local {
		k.carriedClaims[before.Key] = append(k.carriedClaims[before.Key], old)
	}
	stored, err := c.Catalog.UpdateState(ctx, changes...)
	if err != nil {
		return nil, err
	}
	claim := assign.ClaimOf(stored[0])
	for chain, row := range k.rows {
		shard := assign.Shard{Row: row, Claim: old}
		switch {
		case assign.ClaimKey(chain) != changes[0].Key:
		case time.Now().Before(k.pinnedUntil) && (claim.Released || row.Address != c.p.name):
			k.violated(ruleEarlyMove, "%s moved chain %s away from %s %s too early", c.p.name, chain, row.Address, time.Until(k.pinnedUntil))
		case !shard.Current() || claim.Term <= old.Term || row.Address == c.p.name:
		case old.Released:
			c.p.hit("handover")
		case !c.silent(old.Member) && k.excused(exemptLostHandover, c.updatesOwnTerm(row, claim)):
		case !c.silent(old.Member):
			k.violated(ruleRobbed, "%s claimed chain %s from %s without having seen it silent", c.p.name, chain, row.Address)
		case old.Local:
			c.p.hit("slow failover")
		default:
			c.p.hit("fast failover")
		}
	}
	return stored, nil
}

// updatesOwnTerm reports whether a claim is for a term that this process acquired before a rollback.
// That acquisition was checked when it happened, and a claim without Preempts stops no writer.
func (c *assignmentChecker) updatesOwnTerm(row catalog.ChainRow, claim assign.Claim) bool {
	return !claim.Preempts && slices.ContainsFunc(c.acquired, func(own catalog.ChainRow) bool {
		return own.Chain == row.Chain && own.Term == claim.Term && own.Owner == claim.Owner
	})
}

func (c *assignmentChecker) AcquireChain(ctx context.Context, a catalog.Acquire) (catalog.ChainRow, error) {
	row, err := c.Catalog.AcquireChain(ctx, a)
	if err == nil {
		c.acquired = append(c.acquired, row)
	}
	if k := c.p.sim.check; err == nil && a.Steal {
		k.preempted = append(k.preempted, termOf{a.Chain, a.Expect})
		k.stranded(k.model.records)
	}
	return row, err
}

// localClaims returns the terms whose owners have told the catalog of local rows. A claim that a
// restarted owner has carried into a new term also covers the earlier terms that made it.
func (k *checker) localClaims() (terms []termOf) {
	for chain := range k.rows {
		r, err := k.sim.cat.GetState(context.Background(), assign.ClaimKey(chain))
		claim := assign.ClaimOf(r)
		if err != nil || !claim.Local {
			continue
		}
		terms = append(terms, termOf{chain, claim.Term})
		for _, earlier := range k.carriedClaims[r.Key] {
			if earlier.Owner == claim.Owner && earlier.Term < claim.Term {
				terms = append(terms, termOf{chain, earlier.Term})
			}
		}
	}
	return terms
}

// noteLostClaims follows a rollback. No taker can know of such a term's rows, so they are left to
// salvage, where I1 checks them.
func (k *checker) noteLostClaims(before []termOf) {
	kept := k.localClaims()
	k.lostClaims = append(k.lostClaims, slices.DeleteFunc(before, func(t termOf) bool { return slices.Contains(kept, t) })...)
}

// stranded checks rows against the terms that were ended without regard to their lease.
func (k *checker) stranded(recs []*record) {
	for _, r := range recs {
		term := termOf{r.chain, r.term}
		onOneDisk := r.acked == localtier.AckLocal && !r.inHistory
		if !onOneDisk || !slices.Contains(k.preempted, term) {
			continue
		}
		// A row that was mirrored or published before a rollback needed no claim.
		neededNoClaim := k.excused(exemptMirrorLost, r.dropped) || k.excused(exemptAwaitsReplay, r.was)
		if !neededNoClaim && !k.excused(exemptLostClaim, slices.Contains(k.lostClaims, term)) {
			k.violated(ruleStranded, "%q is acknowledged and only on the disk of %s, but term %d of chain %s was preempted", short(r.payload), r.machine.name, r.term, r.chain)
		}
	}
}

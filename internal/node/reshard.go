package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Reshard changes the topology. After a crash or an error at any step, the same change
// resumes from the state in the catalog.
type Reshard struct {
	Node *Node
	// Drain is how long writers get to publish their rows before their shards are taken over.
	Drain time.Duration
	// Config and Cut are passed to localtier.CloseChain.
	Config localtier.Config
	Cut    func(localtier.Step) error
	// AfterStep, if set, is called at each crash point. An error stops the reshard there.
	AfterStep func(step string) error
}

// Change derives the requested settings from the current ones. A nil function keeps them.
type Change struct {
	// Epoch may change the shard count, class, buckets and compaction setting.
	Epoch     func(last catalog.Topology) (catalog.Topology, error)
	Retention func(last catalog.Retention) (catalog.Retention, error)
}

// Plan lists the remaining steps of a change.
type Plan struct {
	Next      *catalog.Topology  // the epoch to open; nil if the current one stays
	First     bool               // Next is the deployment's first epoch
	Close     []catalog.Topology // the epochs to close before Next opens
	Retain    []segment.Epoch    // the epochs whose policy becomes Retention
	Retention catalog.Retention

	alreadyOpen segment.Epoch // the requested epoch, if nothing is left to do for it
}

// Run plans a change and applies it.
func (r *Reshard) Run(ctx context.Context, c Change) error {
	plan, err := r.Plan(ctx, c)
	if err != nil {
		return err
	}
	return r.Apply(ctx, plan)
}

// Plan validates a change and writes nothing.
func (r *Reshard) Plan(ctx context.Context, c Change) (Plan, error) {
	tops, err := r.Node.Catalog.Topologies(ctx)
	if err != nil {
		return Plan{}, err
	}
	p := Plan{First: len(tops) == 0}
	if p.First {
		tops = []catalog.Topology{r.Node.FirstTopology()}
	}
	last := tops[len(tops)-1]
	p.Retention = last.Retention
	if c.Retention != nil {
		if p.Retention, err = c.Retention(last.Retention); err != nil {
			return Plan{}, err
		}
		// A stream's oldest rows expire first, so an older epoch with a longer policy would
		// block retention in all newer ones.
		for _, top := range tops {
			p.Retain = append(p.Retain, top.Epoch)
		}
	}
	next := last
	if c.Epoch != nil {
		if next, err = c.Epoch(last); err != nil {
			return Plan{}, err
		}
	}
	switch {
	case p.First:
	case c.Epoch == nil:
		return p, nil
	case last.State == catalog.TopologyOpen && sameEpoch(last, next):
		p.alreadyOpen = last.Epoch
		return p, nil
	case last.State != catalog.TopologyOpening:
		next.Epoch, next.State = last.Epoch+1, catalog.TopologyOpening
	case !sameEpoch(last, next):
		return Plan{}, Usagef("epoch %d is being opened: finish that first with --shards %d --class %s --settle=%t", last.Epoch, last.Shards, last.Class, last.Settle)
	}
	next.Retention = p.Retention
	p.Next = &next
	for _, old := range tops {
		if old.Epoch < next.Epoch && old.State != catalog.TopologyClosed {
			p.Close = append(p.Close, old)
		}
	}
	return p, nil
}

// sameEpoch tells whether b would be the epoch a again.
func sameEpoch(a, b catalog.Topology) bool {
	return a.Shards == b.Shards && a.Class == b.Class && a.Settle == b.Settle && slices.Equal(a.Buckets, b.Buckets)
}

// Apply carries out a plan. It resumes by itself after a restart or failover of the database.
func (r *Reshard) Apply(ctx context.Context, p Plan) error {
	return dbsession.Run(ctx, r.Node.Catalog, func(ctx context.Context) error { return r.applyPlan(ctx, p) })
}

func (r *Reshard) applyPlan(ctx context.Context, p Plan) (err error) {
	switch {
	case p.First:
		_, err = r.Node.createFirstEpoch(ctx, r.Node.Classes, *p.Next, acklevel.Writer{})
	case p.Next != nil:
		err = r.change(ctx, p.Close, *p.Next)
	case p.alreadyOpen != 0:
		err = r.confirmOpen(ctx, p.alreadyOpen)
	}
	if err != nil {
		return err
	}
	for _, epoch := range p.Retain {
		if err := r.retain(ctx, epoch, p.Retention); err != nil {
			return err
		}
	}
	return nil
}

// confirmOpen completes a repeated reshard, whose last commit the standby may lack.
func (r *Reshard) confirmOpen(ctx context.Context, epoch segment.Epoch) error {
	if err := statetable.Confirm(ctx, r.Node.Catalog); err != nil {
		return err
	}
	tops, err := r.Node.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	if top := catalog.EpochIn(tops, epoch); top == nil || top.State == catalog.TopologyOpening {
		return fmt.Errorf("%w: a database failover undid the opening of epoch %d; run the same command again to resume", catalog.ErrUnavailable, epoch)
	}
	return nil
}

// retain replaces the policy of an epoch. Every change of the topology calls it, so it records the event.
func (r *Reshard) retain(ctx context.Context, epoch segment.Epoch, policy catalog.Retention) error {
	cat := r.Node.Catalog
	text, err := json.Marshal(policy)
	if err != nil {
		return err
	}
	retention := "with retention " + string(text)
	if policy == (catalog.Retention{}) {
		retention = "without shard retention"
	}
	return journal.Batch(ctx, func(ctx context.Context) error {
		top, err := cat.SetRetention(ctx, epoch, policy)
		if err != nil {
			return err
		}
		return cat.Audit(ctx, "topology-set", fmt.Sprint("epoch ", epoch), printable.Count(int(top.Shards), "shard")+" "+retention)
	})
}

// change closes the planned epochs and opens next. It reads their states again, because the plan
// may be from an earlier database session.
func (r *Reshard) change(ctx context.Context, planned []catalog.Topology, next catalog.Topology) error {
	// Crash before or after this: epoch e+1 is not there, or stands as opening. Nobody writes
	// to it, and the old one goes on until it is closing.
	if _, err := check.EnsureEpoch(ctx, r.Node.Catalog, r.Node.Classes, next); err != nil {
		return err
	}
	if err := r.retain(ctx, next.Epoch, next.Retention); err != nil { // one that stood may have another
		return err
	}
	if err := r.step("opening"); err != nil {
		return err
	}
	tops, err := r.Node.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	if stored := catalog.EpochIn(tops, next.Epoch); stored != nil && stored.State != catalog.TopologyOpening {
		return r.confirmOpen(ctx, next.Epoch)
	}
	for _, old := range tops {
		if old.State != catalog.TopologyClosing && catalog.EpochIn(planned, old.Epoch) == nil {
			continue
		}
		if err := r.closeEpoch(ctx, old); err != nil {
			return fmt.Errorf("close epoch %d: %w; run the same command again to resume", old.Epoch, err)
		}
	}
	// Crash here: every lower epoch is closed, and the next run only opens.
	_, err = r.Node.Catalog.SetTopologyState(ctx, next.Epoch, catalog.TopologyOpening, catalog.TopologyOpen)
	if err != nil {
		return fmt.Errorf("open epoch %d: %w; run the same command again to resume", next.Epoch, err)
	}
	r.Node.log().Info("the new epoch is open", "epoch", next.Epoch, "shards", next.Shards)
	return nil
}

// closeEpoch ends an epoch: no more rows, then every chain fenced for good.
func (r *Reshard) closeEpoch(ctx context.Context, top catalog.Topology) error {
	if top.State == catalog.TopologyOpen {
		var err error
		if top, err = r.Node.Catalog.SetTopologyState(ctx, top.Epoch, catalog.TopologyOpen, catalog.TopologyClosing); err != nil {
			return err
		}
		// Crash here: appends are refused until the next run.
		if err := r.step("closing"); err != nil {
			return err
		}
	}
	if top.State == catalog.TopologyClosed {
		return nil
	}
	if err := r.drainAndClose(ctx, top); err != nil {
		return err
	}
	if _, err := r.Node.Catalog.SetTopologyState(ctx, top.Epoch, catalog.TopologyClosing, catalog.TopologyClosed); err != nil {
		return err
	}
	return r.step("closed")
}

// takeover says which chains are closed although their lease has not ended.
type takeover struct {
	all       bool               // the drain has timed out
	abandoned []segment.Shard    // their owners are silent or slow, and have acknowledged no local rows
	owners    []assign.Incumbent // who may still be serving the chains
}

func (r *Reshard) drainAndClose(ctx context.Context, top catalog.Topology) error {
	for end := time.Now().Add(r.Drain); ; {
		take, err := r.letGo(ctx, top, end)
		if err != nil {
			return err
		}
		err = r.closeChains(ctx, top, take)
		// The next epoch must take no rows while a replaced owner still serves reads without them.
		if waitErr := assign.Outwait(ctx, r.Node.Catalog, take.owners...); waitErr != nil {
			return errors.Join(err, waitErr)
		}
		// An owner that returns with a local append at the last moment gets the rest of the drain.
		if len(take.abandoned) == 0 || !errors.Is(err, localtier.ErrHeld) {
			return err
		}
	}
}

// closeConcurrency is how many chains are closed at once. Each takes several bucket round trips,
// and no shard accepts appends meanwhile.
const closeConcurrency = 32

func (r *Reshard) closeChains(ctx context.Context, top catalog.Topology, take takeover) error {
	o := r.Node.WriterOptions(top)
	o.Dir, o.Steal, o.Config, o.Cut = "", take.all, r.Config, r.Cut
	closeChain := func(shard segment.Shard) error {
		o := o
		o.Auto = slices.Contains(take.abandoned, shard)
		// The fence is a slot in the bucket, which no failover undoes, and the catalog opens no epoch
		// without it. An interrupted call would keep its lease, and appends would wait for that.
		row, err := localtier.CloseChain(dbsession.Unbind(ctx), o, shard)
		if err != nil {
			return err
		}
		r.Node.log().Info("chain closed", "chain", row.Chain.String(), "next_seq", row.NextSeq)
		// Crash here: this chain is closed, and the next run finds it so.
		return r.step(fmt.Sprintf("closed %d", shard))
	}
	// An error lets the chains in flight finish, because an interrupted one keeps its lease.
	g, failed := errgroup.WithContext(context.Background())
	g.SetLimit(closeConcurrency)
	for shard := segment.Shard(0); uint32(shard) < top.Shards && failed.Err() == nil; shard++ {
		if r.AfterStep == nil {
			g.Go(func() error { return closeChain(shard) })
		} else if err := closeChain(shard); err != nil { // crash points need a repeatable order
			return err
		}
	}
	return g.Wait()
}

// DrainEvery is how often leases are looked at while owners publish.
const DrainEvery = 200 * time.Millisecond

// letGo waits until every chain of the epoch is released or abandoned, or until end.
func (r *Reshard) letGo(ctx context.Context, top catalog.Topology, end time.Time) (takeover, error) {
	var planner assign.Planner
	for {
		owners, err := r.Owners(ctx, top)
		if err != nil || len(owners) == 0 {
			return takeover{}, err
		}
		left := time.Until(end)
		if left <= 0 {
			r.Node.log().Warn("writers did not release their shards within --drain; taking them over", "epoch", top.Epoch, "chains", len(owners), "first", owners[0].Address)
			return r.takeAll(ctx, top, &planner)
		}
		if r.Drain > assign.DeadAfter { // a shorter drain ends before any owner counts as dead
			view, err := assign.Read(ctx, r.Node.Catalog, top.Epoch)
			if err != nil {
				return takeover{}, err
			}
			planner.Observe(view, time.Now())
			if take := allAbandoned(&planner, view); len(take.abandoned) > 0 {
				r.Node.log().Info("taking over the shards of silent or slow writers that hold no local rows", "epoch", top.Epoch, "chains", len(take.abandoned))
				return take, nil
			}
		}
		if err := wakeup.Wait(ctx, min(left, cmp.Or(r.Node.Poll, DrainEvery))); err != nil {
			return takeover{}, err
		}
	}
}

// takeAll counts every member as an owner, because a shard may still move before it is closed.
func (r *Reshard) takeAll(ctx context.Context, top catalog.Topology, p *assign.Planner) (takeover, error) {
	view, err := assign.Read(ctx, r.Node.Catalog, top.Epoch)
	if err != nil {
		return takeover{}, err
	}
	p.Observe(view, time.Now())
	return takeover{all: true, owners: p.Incumbents(view)}, nil
}

// allAbandoned returns the shards with a valid lease, or none if any of them must be waited for.
func allAbandoned(p *assign.Planner, v *assign.View) (take takeover) {
	for i := range v.Shards {
		switch s := &v.Shards[i]; {
		case !v.Now.Before(s.Row.LeaseEnd):
		case p.Abandoned(s):
			take.abandoned = append(take.abandoned, s.Row.Shard)
			if owner := p.Incumbent(v, s, ""); !slices.Contains(take.owners, owner) {
				take.owners = append(take.owners, owner)
			}
		default:
			return takeover{}
		}
	}
	return take
}

// Owners are the chains of an epoch that somebody may be writing to.
func (r *Reshard) Owners(ctx context.Context, top catalog.Topology) (out []catalog.ChainRow, err error) {
	now, err := r.Node.Catalog.Now(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := r.Node.Catalog.Chains(ctx)
	for i := range rows {
		if c := &rows[i]; c.Epoch == top.Epoch && !c.Closed && now.Before(c.LeaseEnd) {
			out = append(out, *c)
		}
	}
	return out, err
}

func (r *Reshard) step(name string) error {
	if r.AfterStep == nil {
		return nil
	}
	return r.AfterStep(name)
}

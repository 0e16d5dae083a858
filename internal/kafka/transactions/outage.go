package transactions

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// A timeout runs only while the shards of the transaction's lane, partitions and groups are known to work,
// and no writer keeps its producer waiting. Writers tell each other so with a txn.Report in each sweep.

const (
	// reportLife is how long the report of a running writer can be its latest.
	reportLife = 3 * sweepEvery
	// cutWriter stands for the background cuts among the waiting transactional IDs, none of which is empty.
	cutWriter = ""
)

// availability is what one sweep knows about all writers.
type availability struct {
	now     time.Time
	worked  []time.Time // by shard: when it last did
	stalled map[txn.Number]bool
}

func (a *availability) add(r txn.Report) {
	for _, shard := range r.Working {
		a.noteWorking(shard, r.At)
	}
	if a.now.Sub(r.At).Abs() < reportLife {
		for _, n := range r.Stalled {
			a.stalled[n] = true
		}
	}
}

func (a *availability) noteWorking(shard segment.Shard, at time.Time) {
	if int(shard) < len(a.worked) && at.After(a.worked[shard]) {
		a.worked[shard] = at
	}
}

// ofAll returns when all shards had last worked, and whether that is recent.
func (a *availability) ofAll() (at time.Time, recent bool) {
	at = slices.MinFunc(a.worked, time.Time.Compare)
	return at, a.now.Sub(at) < reportLife
}

// of returns when all shards of p's transaction had last worked.
func (a *availability) of(p txn.Producer, prefix topic.Prefix) time.Time {
	shards := uint32(len(a.worked))
	times := []time.Time{a.worked[uint32(p.Number.Lane())%shards]}
	for _, t := range p.Topics {
		for partition := range t.After {
			times = append(times, a.worked[segment.ShardOf(prefix.Stream(t.Name, partition), shards)])
		}
	}
	for _, group := range p.Groups {
		times = append(times, a.worked[segment.ShardOf(string(group), shards)])
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// checkOutages reports on this writer, and finds out when its lanes' transactions were last served.
// Short transactions cause no query, and neither does a working writer that has all shards.
func (c *Coordinator) checkOutages(ctx context.Context, heads *txn.Heads) error {
	lasting := slices.DeleteFunc(heads.Running(), func(r txn.Running) bool {
		return heads.Now.Sub(r.Started) < sweepEvery && heads.Now.Before(r.Deadline)
	})
	epoch := c.broker.As(broker.Caller{})
	own := c.ownReport(ctx, epoch, lasting)
	if len(own.Terms) == 0 {
		return nil
	}
	own.At = heads.Now
	alone := len(own.Terms) == int(epoch.Shards())
	if !alone {
		if err := c.publishReport(ctx, own, len(lasting) > 0); err != nil {
			return err
		}
	}
	lasting = c.inOwnLanes(lasting)
	if len(lasting) == 0 {
		return nil
	}
	a := &availability{now: heads.Now, worked: make([]time.Time, epoch.Shards()), stalled: map[txn.Number]bool{}}
	a.add(own)
	if !alone {
		if err := c.addOtherWriters(ctx, a, own.Epoch); err != nil {
			return err
		}
	}
	served, err := c.servedTimes(ctx, a, lasting)
	if err != nil {
		return err
	}
	c.served.Store(&served)
	return nil
}

func (c *Coordinator) ownReport(ctx context.Context, epoch *broker.Session, open []txn.Running) txn.Report {
	report := txn.Report{Epoch: epoch.Epoch(), Terms: map[segment.Shard]segment.Term{}}
	waiting := c.topics.Waits().Stalled()
	for _, r := range open {
		if waiting[r.ID] {
			report.Stalled = append(report.Stalled, r.Number)
		}
	}
	commitsStall := waiting[cutWriter] && !c.broker.Mirrors()
	for shard := range segment.Shard(epoch.Shards()) {
		log := c.broker.LogOf(segment.Chain{Epoch: report.Epoch, Shard: shard})
		if !log.Exists() {
			continue
		}
		report.Terms[shard] = log.Term()
		if !commitsStall && log.Topics().Acknowledges(shard) {
			report.Working = append(report.Working, shard)
		}
	}
	return report
}

// publishReport also stores the first report of each term, after which silence means an outage.
func (c *Coordinator) publishReport(ctx context.Context, r txn.Report, needed bool) error {
	sameTerms := r.Epoch == c.reported.Epoch && maps.Equal(r.Terms, c.reported.Terms)
	if sameTerms && !needed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.broker.Delays().ForCatalog(writeTime))
	defer cancel()
	if _, err := c.broker.State().UpdateState(ctx, r.Put()); err != nil {
		return err
	}
	c.reported = r
	return nil
}

// addOtherWriters reads their reports. A writer makes none if it has seen no transaction, has no
// listener or runs release 0.4.0. Its heartbeat or lease then shows whether it works.
func (c *Coordinator) addOtherWriters(ctx context.Context, a *availability, epoch segment.Epoch) error {
	reports, err := txn.ReadReports(ctx, c.broker.State(), epoch)
	if err != nil {
		return err
	}
	for _, r := range reports {
		a.add(r)
	}
	if _, recent := a.ofAll(); recent {
		return nil
	}
	view, err := assign.Read(ctx, c.broker.Catalog(), epoch)
	if err != nil {
		return err
	}
	announced, err := topic.ReadAnnouncements(ctx, c.broker.State())
	if err != nil {
		return err
	}
	for i := range view.Shards {
		s := &view.Shards[i]
		if slices.ContainsFunc(reports, func(r txn.Report) bool { return r.Terms[s.Row.Shard] == s.Row.Term }) {
			continue
		}
		// A new owner has a lease and a heartbeat while it opens the shard, which lasts as long as a
		// bucket outage. It announces its listener only afterwards. One without a listener never does.
		_, listens := announced.Listener(s.Row.Chain, s.Row.Term)
		if listens || c.unannouncedFor(&s.Row) >= txn.UnservedGrace {
			a.noteWorking(s.Row.Shard, lastAlive(view, s))
		}
	}
	return nil
}

// unannouncedTerm is a shard's term as it was first seen without a listener.
type unannouncedTerm struct {
	epoch    segment.Epoch
	term     segment.Term
	leaseEnd time.Time
}

// unannouncedFor returns how long an owner without a listener has been seen to renew its lease.
func (c *Coordinator) unannouncedFor(row *catalog.ChainRow) time.Duration {
	first, seen := c.unannounced[row.Shard]
	if seen && first.epoch == row.Epoch && first.term == row.Term {
		return row.LeaseEnd.Sub(first.leaseEnd)
	}
	c.unannounced[row.Shard] = unannouncedTerm{row.Epoch, row.Term, row.LeaseEnd}
	return 0
}

// lastAlive returns zero for a shard without an owner, or one that is being taken from its owner.
func lastAlive(view *assign.View, s *assign.Shard) time.Time {
	if !view.Now.Before(s.Row.LeaseEnd) || s.Supersedes(s.Row.Term) {
		return time.Time{}
	}
	if !s.Current() { // a static writer
		return view.Now
	}
	for _, m := range view.Members {
		if m.ID == s.Claim.Member && !s.Claim.Released {
			return view.Now.Add(-m.Age)
		}
	}
	return time.Time{}
}

// servedTimes reads the transactions' partitions only while a shard is out of service.
func (c *Coordinator) servedTimes(ctx context.Context, a *availability, open []txn.Running) (map[txn.Number]time.Time, error) {
	open = slices.DeleteFunc(open, func(r txn.Running) bool { return a.stalled[r.Number] })
	served := map[txn.Number]time.Time{}
	if at, recent := a.ofAll(); recent {
		for _, r := range open {
			served[r.Number] = at
		}
		return served, nil
	}
	prefix, err := c.broker.TopicPrefix(ctx)
	if err != nil {
		return nil, err
	}
	return served, txn.EachOpen(ctx, c.broker.State(), open, func(p txn.Producer) error {
		served[p.Number] = a.of(p, prefix)
		return nil
	})
}

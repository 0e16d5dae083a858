package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// transactionLoad is what a run with transactions does. The zero value is a run without them.
type transactionLoad struct {
	producers, readers int
	operatorAborts     int
	pace               time.Duration // the longest pause between a producer's transactions
	think              time.Duration // the longest pause before it ends one

	// These are percentages of the transactions. The rest commit.
	aborted, abandoned, fenced, resumed, trimmed int
	// overtaken is the percentage of aborts that a batch of their transaction follows.
	overtaken int
	// intruded is the percentage of transactions that get a request with a token for other IDs.
	intruded int
	// delayed is the percentage of requests that time out, and arrive among later ones.
	delayed int
	// members is the percentage of the group's members that commit in transactions.
	members int
}

func (c *Config) transacts() bool { return c.txns.pace > 0 }

// WithTransactions adds transactional producers and readers of committed records to a run with topics.
func (c Config) WithTransactions() Config {
	rng := rand.New(rand.NewPCG(c.Seed, 51))
	c.txns = transactionLoad{
		producers: 2 + rng.IntN(3)/2, readers: 1, operatorAborts: rng.IntN(3), pace: 6 * time.Second, think: 3 * time.Second,
		aborted: 20, abandoned: 7, fenced: 7, resumed: 7, trimmed: 2, delayed: 5 * rng.IntN(4), members: 50 * rng.IntN(2),
		overtaken: 25, intruded: 10,
	}
	if !c.mirror && rng.IntN(4) == 0 {
		c = c.WithMirror()
	}
	// Most rollbacks end in a rebuild. Transactions continue after this one.
	if c.mirror && !c.Drop && !c.cleans() && !c.gracesUnset && rng.IntN(2) == 0 {
		c.Rollback, c.failoverAt, c.failoverSteps = true, "AppendMirror", 1<<rng.IntN(6)
	}
	c.Readers, c.Steps, c.Pace = 1, c.Steps+2000, 2*c.Pace
	return c
}

// idPrefix tells transactional IDs from streams and groups.
const idPrefix = "txn-"

// idInLane returns a transactional ID for a client.
func idInLane(client string, l txn.Lane) string {
	for n := 0; ; n++ {
		if id := fmt.Sprint(idPrefix, client, "-", n); txn.LaneOf(id) == l {
			return id
		}
	}
}

// shardOf returns the shard whose owner serves a stream, a group or a transactional ID.
func shardOf(name string, shards uint32) segment.Shard {
	if strings.HasPrefix(name, idPrefix) {
		return segment.Shard(uint32(txn.LaneOf(name)) % shards)
	}
	return segment.ShardOf(name, shards)
}

func (s *Sim) startTransactions() {
	load := &s.cfg.txns
	for range load.producers {
		p := newTransactor(s.newTopicClient())
		p.repeat(load.pace, p.turn)
	}
	for range load.readers {
		c := s.newTopicClient()
		c.repeat(5*time.Second, c.readAtLeader)
	}
	for range load.operatorAborts {
		s.in(s.between(5*time.Second, s.cfg.Span), s.abortOldest)
	}
}

func (s *Sim) abortOldest() {
	s.administer("abort transaction", "", true, func(ctx context.Context, t *topicServer) error {
		var open []txn.Producer
		err := t.session().OpenTransactions(ctx, "", func(p txn.Producer, _ time.Duration) { open = append(open, p) })
		if err != nil || len(open) == 0 {
			return err
		}
		defer s.check.mayAbort(open[0].ID)()
		s.check.update(func() { s.check.txns.byNumber[open[0].Number].abortedByOperator = true })
		if err = t.session().AbortTransaction(ctx, open[0].ID, open[0].Number); err == nil {
			t.p.hit("transaction aborted by the operator")
		}
		return err
	})
}

// endTransactions runs an auditor, but no coordinator, long after every timeout. That is an outage,
// so the open transactions must remain until the operator aborts them.
func (s *Sim) endTransactions() error {
	if !s.cfg.transacts() {
		return nil
	}
	p, err := s.endProcess(nil)
	if err != nil {
		return err
	}
	defer p.end()
	a, err := p.newAuditor(false)
	if err != nil {
		return err
	}
	open := func(d *decision) bool { return d.outcome == txn.Open }
	if !slices.ContainsFunc(s.check.txns.decisions, open) {
		return nil
	}
	waiting := s.check.txns.view.Running()
	for _, r := range waiting {
		time.Sleep(r.Deadline.Sub(s.databaseNow()))
	}
	time.Sleep(txn.UnservedGrace + time.Second)
	p.hit("transaction outlived its coordinator")
	_, err = a.Once(p.ctx, auditor.OnceOptions{}) // other duties can fail until losses are accepted
	for _, r := range waiting {
		d := s.check.txns.byNumber[r.Number]
		if !open(d) {
			s.check.violated(ruleEnds, "%v while no writer ran", d)
			continue
		}
		s.check.update(func() { d.abortedByOperator = true })
		if _, err := txn.Abort(p.ctx, p.catalog, r.ID, r.Number); err != nil {
			return err
		}
	}
	if i := slices.IndexFunc(s.check.txns.decisions, open); i >= 0 {
		s.check.violated(ruleEnds, "%v after its timeout and an auditor's pass, which returned %v", s.check.txns.decisions[i], err)
	}
	return nil
}

// hasAborts reports whether the auditor has yet to remove an aborted transaction.
func (s *Sim) hasAborts() bool {
	page, _ := s.cat.ListState(context.Background(), txn.AbortKeys, "", 1) // no fault reaches this catalog
	return len(page.Records) > 0
}

package sim

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/kafka/transactions"
	"github.com/strandline/strandline/internal/server/access"
)

// foreignToken is limited to names that no transactional ID has.
const foreignToken = "foreign-"

// prefixTokens limits a token to the cursors, groups and transactional IDs that start with it.
// The empty token has no limits.
type prefixTokens struct {
	unlimitedIn string // see Hooks.UnlimitedIn
}

// Authorize implements broker.Authorizer.
func (a prefixTokens) Authorize(token, _ string) (r access.Rights, _ error) {
	if token != "" && (a.unlimitedIn == "" || !calledFrom(a.unlimitedIn)) {
		r.Cursors = access.Prefixes{token}
	}
	return r, nil
}

// NoteRefusal implements broker.Authorizer.
func (prefixTokens) NoteRefusal(_, _, _ string) {}

// intrude sends a request with foreignToken that would succeed with the producer's own.
func (p *transactor) intrude(t *transaction) {
	part := t.firstPartition()
	what, name := []string{"init", "add partitions", "abort", "describe", "list", "produce"}[p.rng.IntN(6)], t.ID
	if what == "produce" {
		name = streamOf(part)
	}
	retry := t.records[0].batch.Produce
	err := p.do("foreign "+what, name, func(ctx context.Context, to *topicServer) (err error) {
		caller := to.stack.Broker.As(broker.Caller{Token: foreignToken})
		c := to.stack.Transactions.For(caller, to.connect().Connection)
		switch what {
		case "init":
			_, err = c.InitProducer(ctx, newIdentity(t.ID), p.timeout)
		case "add partitions":
			_, err = c.AddPartitions(ctx, t.Identity, []topics.Partition{part})
		case "abort":
			err = c.End(ctx, t.Identity, false)
		case "describe":
			_, err = c.Describe(ctx, t.ID)
		case "list":
			var listed []txn.Producer
			if listed, err = listIDs(ctx, c, transactions.ListQuery{}); len(listed) == 0 {
				return err
			}
		default:
			retry.Connected = time.Now()
			_, err = to.stack.Topics.For(caller).Produce(ctx, retry)
		}
		if k := p.p.sim.check; err == nil {
			k.update(func() { k.violated(ruleToken, "%q of %s succeeded with a token for other IDs", what, t.name) })
		}
		return err
	})
	if errors.Is(err, access.ErrLimited) {
		p.p.hit("foreign token refused")
	}
}

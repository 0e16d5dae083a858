//go:build unix

package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

// consumer pulls a shard's rows and acknowledges them.
type consumer struct {
	*run
	recording // in a strict run
	name      string
	of        segment.Chain
	log       *consumerLog
	caller    *client.Client
}

// newConsumer creates a durable consumer unless it exists.
func (r *run) newConsumer(s segment.Shard, name string) *consumer {
	c := &consumer{run: r, name: name, of: segment.Chain{Shard: s}, caller: r.client(r.writers...)}
	made := retry(r, "create a consumer", func(ctx context.Context) (client.MadeConsumer, error) {
		return c.caller.CreateConsumer(ctx, c.of, name, "")
	})
	c.log = r.ledger.consumer(s, name, pos(made.Cursor))
	return c
}

// consume starts a consumer on each shard. Unless the run is strict, it skips some acknowledgements.
func (r *run) consume(name string, pace time.Duration) {
	for s := range segment.Shard(r.shards) {
		c := r.newConsumer(s, name)
		r.consumers = append(r.consumers, c)
		r.every(pace, func(rng *rand.Rand) {
			if _, err := c.round(r.strict || rng.IntN(6) > 0); !transient(err) {
				r.complain("consumer %s of shard %d: %v", name, s, err)
			}
		})
	}
}

// round pulls once. It reports whether the consumer is at the end of its shard.
func (c *consumer) round(acknowledge bool) (done bool, err error) {
	timeout, shard := callTimeout, c.of.Shard
	if c.strict {
		timeout = patience
	}
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	era, demands := c.ledger.era(shard), c.ledger.pullDemands(shard)
	var pulled []row
	var position string
	for r, err := range c.caller.Pull(ctx, c.of, c.name, 400) {
		if err != nil {
			return false, err
		}
		pulled, position = append(pulled, rowOf(r)), r.Position()
	}
	if len(pulled) == 0 {
		return true, nil
	}
	who, first, last := "a pull of "+consumerKey(shard, c.name), pulled[0].seq, pulled[len(pulled)-1].seq
	seen := c.sightings(who, pulled)
	if c.strict {
		c.keep(pulled...)
	}
	if c.ledger.wentBack(c.log, first) {
		c.complain("I6: %s began at %v after acknowledging %v", who, first, c.log.acked)
	}
	if era >= 0 && era == c.ledger.era(shard) { // otherwise a former owner may have answered
		for stream, d := range demands {
			d.from = min(first, c.ledger.askedBy(c.log)+1)
			d.met(who, seen[stream], last)
		}
	}
	if !acknowledge {
		return false, nil
	}
	c.ledger.acking(c.log, last)
	got, err := c.caller.Ack(ctx, c.of, c.name, position)
	if err != nil {
		return false, err
	}
	if pos(got.Cursor) < last {
		c.complain("I6: %s was acknowledged to %v, but the cursor is %d", who, last, got.Cursor)
	}
	c.ledger.ackedTo(c.log, last, era)
	return false, nil
}

func (c *consumer) drain() {
	c.resumes("consumer "+c.name+" reaches the end", func() (bool, error) { return c.round(true) })
}

// judgeConsumer requires each row of a shard exactly once and in order or, if the shard lost
// its disk, at least once.
func (r *report) judgeConsumer(seen, all []row, lost bool) {
	if lost {
		seen = slices.DeleteFunc(slices.Clone(all), func(x row) bool { return !slices.Contains(seen, x) })
	}
	r.same("a consumer", seen, all)
}

// removeConsumers drains and removes every consumer, which would otherwise hold back slots.
func (r *run) removeConsumers() {
	for _, c := range r.consumers {
		if c.drain(); r.strict {
			r.judgeConsumer(c.rows(), r.readAll(fmt.Sprint("scan ", c.of.Shard)), r.ledger.era(c.of.Shard) != 0)
		}
	}
	caller := r.client(r.writers...)
	for s := range segment.Shard(r.shards) {
		chain := segment.Chain{Shard: s}
		for _, k := range retry(r, "list consumers", func(ctx context.Context) ([]client.Consumer, error) { return caller.Consumers(ctx, chain) }) {
			r.newConsumer(s, k.Name).drain()
			r.ledger.leaving(consumerKey(s, k.Name))
			r.until("remove a consumer", func() (bool, error) {
				err := caller.RemoveConsumer(r.ctx, chain, k.Name)
				return err == nil || errors.Is(err, client.ErrNoConsumer), err
			})
		}
	}
}

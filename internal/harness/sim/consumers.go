package sim

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// ruleSkipped: a consumer skips no live row without an error. Once its creation is acknowledged
// the catalog has it, shard retention waits for it, and its pulls omit only deleted rows.
const ruleSkipped Rule = "skipped"

const consumerName = "c1"

// consumerPromise is an acknowledged creation of the chain's consumer.
type consumerPromise struct {
	cursor segment.Seq
	era    int // see checker.era
}

// era counts the replacements of the catalog. It is negative while one is incomplete, and a
// promise holds only within the era in which it was made. Sim.applying is held.
func (k *checker) era() int {
	if k.sim.back.behind || k.sim.recovery.started {
		return -1
	}
	return len(k.sim.back.former)
}

// isOwner reports whether a writer's shard is in the chain's present term. Sim.applying is held.
func (k *checker) isOwner(shards []localtier.ShardStatus, c segment.Chain) bool {
	return !k.excusedSince(k.era()) && slices.ContainsFunc(shards, func(st localtier.ShardStatus) bool { return st.Chain == c && st.Term == k.rows[c].Term })
}

func (p *process) createConsumer(ctx context.Context, w *localtier.Writer, c segment.Chain) error {
	made, err := w.CreateConsumer(ctx, c.Shard, consumerName, 0)
	if err == nil {
		p.sim.check.consumerCreated(p, w.Status(), c, made.Cursor)
	}
	return err
}

func (k *checker) consumerCreated(p *process, shards []localtier.ShardStatus, c segment.Chain, cursor segment.Seq) {
	alive := p.alive()
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if alive && k.isOwner(shards, c) {
		k.consumers[c] = consumerPromise{cursor, k.era()}
		k.sim.cat.View(k.consumersKept)
	}
}

// pull pulls once, which creates the consumer if necessary.
func (p *process) pull(ctx context.Context, w *localtier.Writer, c segment.Chain) error {
	began := time.Now()
	rows, err := w.Pull(ctx, c.Shard, consumerName, 20)
	if err != nil {
		return err
	}
	p.sim.check.update(func() {
		for _, row := range rows {
			p.sim.check.returned(p.name+"'s consumer", began, p.sim.model.byPayload[string(row.Payload)])
		}
	})
	all, err := w.Consumers(ctx, c.Shard)
	if err != nil || len(all) == 0 {
		return err
	}
	p.sim.check.consumerCreated(p, w.Status(), c, all[0].Cursor)
	p.sim.check.pulled(p, w.Status(), c, all[0].Cursor, rows)
	return nil
}

// pulled checks that a pull has every live, published row between the cursor and its last row.
func (k *checker) pulled(p *process, shards []localtier.ShardStatus, c segment.Chain, cursor segment.Seq, rows []localtier.ShardRow) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if !k.isOwner(shards, c) {
		return
	}
	history := k.model.chain(c)
	k.sim.cat.View(func(v memory.View) {
		for _, row := range rows {
			for _, omitted := range history.between(cursor+1, row.Seq) {
				if k.shardReadNeeds(v, c, omitted) {
					k.violated(ruleSkipped, "%s: a pull of chain %s omitted the live row %d of %q", p.name, c, omitted.seq, omitted.stream)
				}
			}
			cursor = row.Seq
		}
	})
}

// consumersKept follows every change of the catalog. The watermark has its own rule.
func (k *checker) consumersKept(v memory.View) {
	for row := range v.Chains() {
		promise, made := k.consumers[row.Chain]
		if !made || k.excusedSince(promise.era) {
			continue
		}
		if !slices.ContainsFunc(row.Consumers, func(c segment.Consumer) bool { return c.Name == consumerName }) {
			k.violated(ruleSkipped, "chain %s: the consumer's creation was acknowledged, but the catalog does not have it", row.Chain)
			continue
		}
		done := max(promise.cursor, k.asked[row.Chain], row.Consumers[0].Cursor)
		if history := k.model.chain(row.Chain); k.expiring && done < history.last() {
			if !k.isLive(v, history.at(done+1).stream, row.Chain, segment.Pos{Epoch: row.Epoch, Seq: done + 1}) {
				k.violated(ruleSkipped, "chain %s: shard retention trimmed row %d, which the consumer has not acknowledged", row.Chain, done+1)
			}
		}
	}
}

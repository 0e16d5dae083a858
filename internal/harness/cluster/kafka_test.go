//go:build unix

package cluster

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func kafkaScenario() scenario {
	return scenario{
		Servers: Servers{Postgres: true}, auto: true, sharedOnly: true, kafka: true,
		shards: 4, writerCount: 3, auditorCount: 1, pace: *pace,
	}
}

// soakKafka runs Kafka clients under random faults, with and without mirroring.
func soakKafka(t *testing.T) {
	least := map[string]int{"records consumed": 1, "rows compared at the end": 1, "takeovers": 1, "topics deleted": 1, "streams forgotten": 1}
	kafkaScenario().test(t, least, func(r *run) {
		r.produceAndConsume()
		c := &chaos{run: r, rng: rand.New(rand.NewPCG(r.seed, 0))}
		if r.seed%2 == 1 {
			c.switchMirroring()
		}
		deletes := r.topic.startChurn()
		c.inject(*duration, slices.Concat(c.commonFaults(), c.autoFaults(), c.rebuildFaults(), c.kafkaFaults()))
		r.finish()
		r.add("streams forgotten", deletes.checkDeleted())
	})
}

// TestKafkaFaults is a short, scripted form of the Kafka soak.
func TestKafkaFaults(t *testing.T) {
	s := kafkaScenario()
	s.mirrored = true
	s.test(t, map[string]int{"records consumed": 1, "rows compared at the end": 1}, func(r *run) {
		r.produceAndConsume()
		c := &chaos{run: r, rng: rand.New(rand.NewPCG(r.seed, 0))}
		for _, f := range []fault{
			{name: "lose a busy disk", inject: c.loseBusyDisk},
			{name: "replace a consumer", inject: c.replaceConsumer},
			{name: "drop the catalog", inject: func() { c.replaceCatalog(true, r.site.primary.Recreate) }},
			{name: "turn mirroring off", inject: c.switchMirroring},
			{name: "kill and restart", inject: func() { r.restart(r.writers[0], true) }},
			{name: "stop and restart", inject: func() { r.restart(r.writers[1], false) }},
			{name: "reshard", inject: func() { r.ok(r.cli("topology set --shards 3")) }},
		} {
			r.event("%s", f.name)
			f.inject()
			r.awaitAppends()
		}
		r.drain()
		r.topic.judge()
		r.judgeLogs()
	})
}

package sim

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// gcMaxAge makes deadlines pass during the faults in two seeds of five. The others, and
// runs that count requests, use the default.
func (c *Config) gcMaxAge() time.Duration {
	if !c.forgets && !c.cleans() && (c.calm || c.Seed%5 < 3) {
		return 0
	}
	return 25 * time.Second
}

// purges reports whether the operator purges the streams it deletes.
func (c *Config) purges() bool { return !c.calm && c.Seed%5 == 2 }

// erased checks, once all deadlines have passed, that no object stores a deleted row.
func (k *checker) erased() {
	for _, l := range k.leftovers {
		if k.sim.stands(l.key) && k.isLeftover(l.key) {
			k.violated(ruleForget, "%s still holds rows of a forgotten stream", l.key)
		}
	}
	if k.sim.cfg.gcMaxAge() == 0 {
		return
	}
	for _, key := range k.sim.mem.Keys() {
		body, _, _ := k.sim.mem.body(key)
		footer, err := segment.ReadFooterSized(segment.TailBytes, func(n int64) ([]byte, int64, error) {
			size := int64(len(body))
			return body[max(0, size-n):], size, nil
		})
		if err != nil {
			continue // a record, which holds no rows
		}
		for i := range footer.Chunks {
			c := &footer.Chunks[i]
			s, err := k.sim.cat.Stream(context.Background(), c.Stream)
			if s.LiveFrom = segment.Later(s.LiveFrom, k.forgottenEnd(c.Stream)); err != nil && s.LiveFrom == (segment.Pos{}) {
				continue // control frames, or a stream that only a void slot has
			}
			chain := segment.Chain{Epoch: c.Epoch, Shard: c.Shard}
			from := catalog.EffectiveLiveFrom(s.LiveFrom, chain, k.rows[chain].WatermarkSeq)
			if first := (segment.Pos{Epoch: c.Epoch, Seq: c.First}); first.Less(from) {
				k.violated("I5", "%s stores row %s of %q past its deadline; the stream is live from %s", key, first, c.Stream, from)
			}
		}
	}
}

package sim

import (
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/segment"
)

// deleting holds a delete that is about to happen to I1, I2 and I4.
func (k *checker) deleting(d *stepStore, keys []string) {
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		if isMirrorKey(key) {
			k.mayDeleteKey(key)
		}
		return isMirrorKey(key)
	})
	k.sim.cat.View(func(v memory.View) {
		if b := &k.sim.back; b.stale && b.behind {
			v = b.lastValid.View() // a stale catalog can authorise nothing
		}
		for _, key := range keys {
			if d.bucket.stands(key) {
				k.mayDelete(v, key)
			}
		}
	})
}

func (k *checker) mayDelete(v memory.View, key string) {
	if v.Named(key) {
		k.violated("I2", "delete of %s, which a ref names", key)
	}
	if at, ok := k.died[key]; ok && time.Since(at) < k.sim.leastGrace() && !k.excusedAsStale() {
		k.violated("I4", "delete of %s %v after its last ref died", key, time.Since(at))
	}
	if relayobject.IsKey(key) {
		k.mayDeleteRelayObject(key)
		return
	}
	parsed, err := segment.ParseKey(key)
	if err != nil {
		k.violated("key-format", "delete of %q: %v", key, err)
		return
	}
	switch parsed.Kind {
	case segment.KeySlot:
		row := v.Chain(parsed.Chain)
		if row == nil || parsed.ID >= row.Condemned {
			k.violated("I1", "delete of slot %s, which was not condemned", key)
			return
		}
		k.headSays(parsed)
	case segment.KeyStream, segment.KeyPack:
		if in := v.Intent(key); in == nil || in.State == catalog.IntentStanding {
			k.violated(ruleCondemn, "delete of %s, which is neither condemned nor burned", key)
		}
	case segment.KeyTrim, segment.KeyJournal:
	default:
		k.violated("format", "delete of the record %s", key)
	}
}

// deleted forgets what went.
func (k *checker) deleted(b *bucket, keys []string) {
	for _, key := range keys {
		if b.stands(key) {
			continue
		}
		b.gone[key] = true
		if !k.sim.stands(key) {
			delete(k.objects, key)
		}
	}
}

// watched is I3: every object is somebody's to look at. (Uploads are the sweep's, by their
// age: whose create was answered late is in no intent. The end asks that none is left.)
func (k *checker) watched() {
	k.sim.cat.View(func(v memory.View) {
		for _, key := range k.sim.mem.Keys() {
			if !k.isWatched(v, key) && !k.excused(exemptLoose, k.sim.back.loose[key] || k.sim.back.announced(key)) {
				k.violated("I3", "nothing watches %s", key)
			}
		}
	})
}

func (k *checker) isWatched(v memory.View, key string) bool {
	parsed, err := segment.ParseKey(key)
	if err != nil {
		return isMirrorKey(key) || relayobject.IsKey(key) // the sweep finds both
	}
	switch parsed.Kind {
	case segment.KeyStream, segment.KeyPack:
	default:
		return true // records; a slot from trimmed on, or a stray that the chain's sweep finds
	}
	if k.named[key] || v.Intent(key) != nil {
		return true
	}
	for _, d := range []catalog.Duty{catalog.DutyReapCheck, catalog.DutyGC, catalog.DutyTailFill} {
		if v.Marker(d, key) != nil {
			return true
		}
	}
	return false
}

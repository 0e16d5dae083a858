package rebuild

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

// findEpochs determines every epoch that was created, and lists its chains.
func (r *run) findEpochs(context.Context) error {
	r.noteSettings()
	all := maps.Clone(r.recorded)
	for _, t := range r.settings.Epochs {
		if _, ok := all[t.Epoch]; !ok {
			all[t.Epoch] = t
		}
	}
	for id, c := range r.chains {
		// The journal can have the unused chains of an epoch whose creation a failover lost.
		used := c.class != "" || len(c.tracks) > 0 || c.known.Term > 0 || c.highestSeq > 0
		if _, ok := all[id.Epoch]; !ok && id.Epoch > 0 && used {
			all[id.Epoch] = r.inferEpoch(id.Epoch)
		}
	}
	var retention catalog.Retention // an epoch whose own was not recorded inherits it
	for _, e := range slices.Sorted(maps.Keys(all)) {
		if saved := catalog.EpochIn(r.settings.Epochs, e); saved != nil {
			retention = saved.Retention
		}
		t := all[e]
		t.State, t.Retention = catalog.TopologyClosed, retention
		r.epochs = append(r.epochs, t)
	}
	for i := range r.epochs {
		if err := r.addChains(&r.epochs[i]); err != nil {
			return err
		}
	}
	for _, c := range r.chains {
		if c.top == nil && len(c.tracks) > 0 {
			return unknownShard(c)
		}
	}
	r.placeTips()
	if r.fromBackup && r.writesBuckets() && len(r.epochs) > 0 {
		r.restoreEpoch = epochAfterRestore(r.epochs[len(r.epochs)-1].Epoch, r.Now(), r.NewID())
	}
	return nil
}

// maxNamedObjects bounds the keys in one error.
const maxNamedObjects = 20

// unknownShard names the objects with rows of a chain that no epoch has. The key of a stream's object does not show its shard.
func unknownShard(c *chain) error {
	holders := map[string]bool{}
	for _, o := range c.slots {
		if !o.absent {
			holders[o.key] = true
		}
	}
	for _, t := range c.tracks {
		for _, p := range t.pieces {
			if p.object != nil {
				holders[p.object.key] = true
			}
		}
	}
	if len(holders) == 0 {
		return fmt.Errorf("%w: the journal describes rows of chain %s, but epoch %d has no such shard; check whether %s or records under %s came from another deployment",
			segment.ErrCorrupt, c.Chain, c.Epoch, segment.TopologyKey(c.Epoch), segment.JournalPrefix)
	}
	keys := slices.Sorted(maps.Keys(holders))
	if more := len(keys) - maxNamedObjects; more > 0 {
		keys = append(keys[:maxNamedObjects], fmt.Sprintf("and %d more", more))
	}
	return fmt.Errorf("%w: the bucket has rows of chain %s, but epoch %d has no such shard; move these objects out of the bucket, keep them, and rebuild again: %s",
		segment.ErrCorrupt, c.Chain, c.Epoch, strings.Join(keys, ", "))
}

func (r *run) noteSettings() {
	if !r.journaled && r.promoted[segment.ClassStandard] == "" {
		r.caveat("This bucket has no recovery journal (an earlier release wrote it). It does not record accepted losses, " +
			"or trims and deletes that no auditor had processed: repeat recent ones.")
		r.caveats.DeletedMayReturn = r.caveats.DeletedMayReturn || r.exported == nil || !r.previousCurrent
	}
	if r.settings == nil {
		r.settings = &journal.Settings{}
		r.caveat("Retention and graces are not recorded in the bucket. All rows are kept and the graces have their defaults " +
			"until you run strandline topology set and strandline grace.")
	} else if !r.journaled {
		r.caveat("Retention and graces come from the previous catalog. Check them before you start an auditor or a writer.")
	}
}

func (r *run) addChains(t *catalog.Topology) error {
	set, err := r.Classes.Set(string(t.Class))
	if err != nil {
		return fmt.Errorf("epoch %d: %w (if that bucket is lost, give an empty one)", t.Epoch, err)
	}
	// The journal may know an epoch of which checkPrimaries found no valid record.
	if !slices.ContainsFunc(r.epochs, func(o catalog.Topology) bool { return o.Class == t.Class && o.Epoch > t.Epoch }) {
		if err := r.checkOrder(t.Class, t.Buckets); err != nil {
			return err
		}
		r.noteOmittedReplicas(t.Class, t.Buckets)
	}
	if len(t.Buckets) != len(set) { // auditors require as many buckets as an epoch lists
		t.Buckets = r.bucketNames(t.Class)
	}
	for shard := range segment.Shard(t.Shards) {
		c := r.chain(segment.Chain{Epoch: t.Epoch, Shard: shard})
		c.top, c.set = t, set
		r.ordered = append(r.ordered, c)
	}
	return nil
}

// placeTips gives each stream's last known row a track, even if all its rows are gone.
func (r *run) placeTips() {
	for _, s := range r.streams {
		if t := catalog.EpochIn(r.epochs, segment.Later(s.last, s.liveFrom).Epoch); t != nil {
			c := r.track(s.name, segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(s.name, t.Shards)}).chain
			if s.last.Epoch == t.Epoch {
				c.highestSeq = max(c.highestSeq, s.last.Seq)
			}
		}
	}
}

// inferEpoch finds the lowest shard count that explains where the streams of an epoch are.
func (r *run) inferEpoch(e segment.Epoch) catalog.Topology {
	t := catalog.Topology{Epoch: e, Settle: true}
	var tracks []*track
	for _, c := range r.chains {
		if c.Epoch == e {
			t.Shards, t.Class, tracks = max(t.Shards, uint32(c.Shard)+1), cmp.Or(t.Class, c.class), append(tracks, c.tracks...)
		}
	}
	misplaced := func(k *track) bool { return segment.ShardOf(k.stream.name, t.Shards) != k.chain.Shard }
	for t.Shards < catalog.MaxShards && slices.ContainsFunc(tracks, misplaced) {
		t.Shards++
	}
	// With no slot and no head either, the epoch's bucket is lost or was not given.
	if last := r.buckets[len(r.buckets)-1]; last.class != segment.ClassStandard {
		t.Class = cmp.Or(t.Class, last.class)
	}
	t.Class = cmp.Or(t.Class, segment.ClassExpress)
	t.Buckets = r.bucketNames(t.Class)
	r.damaged(segment.TopologyKey(e), fmt.Sprintf("no valid record of this epoch; its objects fit a shard count of %d", t.Shards))
	return t
}

func (r *run) bucketNames(class segment.Class) (names []string) {
	for _, store := range r.Classes[string(class)] {
		names = append(names, store.Name())
	}
	return names
}

// nextEpoch is the epoch to open. It is zero if the deployment never had one, and with ForReading.
func (r *run) nextEpoch() catalog.Topology {
	if len(r.epochs) == 0 || r.ForReading {
		return catalog.Topology{}
	}
	t := r.epochs[len(r.epochs)-1]
	t.Epoch, t.State, t.Buckets = cmp.Or(r.restoreEpoch, t.Epoch+1), catalog.TopologyOpening, r.bucketNames(t.Class)
	return t
}

// A snapshot cannot show which epochs were opened after it, by the original or by other restores. A
// restore therefore takes its epoch from the clock: the seconds since 2020, which fit until 2087.
const (
	epochClockStart = 1_577_836_800
	// maxClockEpoch leaves room for later epochs in PostgreSQL's signed 32 bits.
	maxClockEpoch = math.MaxInt32 - 1<<24
	// epochClockSlack is how far quick reshards, or the clock of another machine, can put an epoch ahead of the clock.
	epochClockSlack = 60
)

// epochAfterRestore returns the epoch that a restore opens. It always leaves a gap; see catalog.Restore.
func epochAfterRestore(last segment.Epoch, now time.Time, random segment.UUID) segment.Epoch {
	least := max(last+2, catalog.MinRestoredEpoch)
	clock := now.Unix() - epochClockStart
	if int64(least)-epochClockSlack <= clock && clock <= maxClockEpoch {
		return max(least, segment.Epoch(clock))
	}
	// The clock is wrong, so a random number is the best that is left.
	return least + segment.Epoch(binary.BigEndian.Uint32(random[:]))%catalog.MinRestoredEpoch
}

// UntilEpochIsPast returns how long it takes until no restore can open an epoch that one has just opened.
func UntilEpochIsPast(e segment.Epoch, now time.Time) time.Duration {
	left := time.Unix(epochClockStart+int64(e)+1, 0).Sub(now)
	if left > (epochClockSlack+1)*time.Second { // it was not taken from this clock
		return 0
	}
	return max(left, 0)
}

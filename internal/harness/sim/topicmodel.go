package sim

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// topicModel is what the checker knows in a run with topics. Sim.applying guards it.
type topicModel struct {
	states   map[string]topicState // by name
	lives    map[string]int        // by ID
	names    map[membership.TopicID]string
	created  map[string]int               // by name: how many lives have begun
	marked   map[string]int               // by name: how many of its lives were marked for deletion
	expiring map[string]bool              // by name
	outdated map[string]bool              // streams that salvage listed so
	configs  map[string]map[string]string // by name

	wasCompacted map[string]bool // by ID
	sources      map[topicLife]*source

	entries     map[string][]*entry // by stream, including those that the catalog has lost
	deletions   []*deletion
	recorded    map[string]stranded.Deletion  // by stream
	justDeleted []string                      // see readDeletes
	reached     map[topics.Partition]position // by the last fetch
	owners      map[topics.Partition]grant
}

func newTopicModel() topicModel {
	return topicModel{
		states: map[string]topicState{}, lives: map[string]int{}, marked: map[string]int{}, expiring: map[string]bool{},
		created: map[string]int{}, names: map[membership.TopicID]string{}, entries: map[string][]*entry{}, reached: map[topics.Partition]position{}, owners: map[topics.Partition]grant{},
		recorded: map[string]stranded.Deletion{}, outdated: map[string]bool{}, configs: map[string]map[string]string{}, wasCompacted: map[string]bool{},
		sources: map[topicLife]*source{},
	}
}

// topicState is a topic as the catalog has it.
type topicState struct {
	id       string // empty if there is none
	deleting bool
	// life counts the earlier topics of this name.
	life int
}

// unknownLife is that of a position which was obtained while its topic changed.
const unknownLife = -1

func (t topicState) live() bool { return t.id != "" && !t.deleting }

// entry is a record at one place in the log. Salvage gives a record another entry.
type entry struct {
	*record
	shard    segment.Chain
	pos      segment.Pos
	sum      uint64
	offset   int64
	life     int
	decision *decision

	salvaged bool
	seen     bool // by the group
	wasDead  bool // in a catalog that has been replaced
	cleanState
}

func (k *checker) topicNow(name string) topicState {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	return k.topics.states[name]
}

// byName resolves the topic IDs of an assignment, as a client does with its metadata.
func (k *checker) byName(assigned membership.Partitions) []topics.Partition {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	has := map[topics.Partition]bool{}
	for p := range assigned {
		has[topics.Partition{Topic: k.topics.names[p.Topic], Index: p.Index}] = true
	}
	return slices.DeleteFunc(slices.Clone(partitions), func(p topics.Partition) bool { return !has[p] })
}

// readTopics follows every change of a topic, and the replacement of the catalog.
func (k *checker) readTopics() {
	m := &k.topics
	for _, name := range topicNames {
		var def topics.Definition
		if r, err := k.sim.cat.GetState(context.Background(), topic.TopicKeys+name); err == nil && json.Unmarshal(r.Value, &def) != nil {
			k.violated("format", "topic %q is stored as %q", name, r.Value)
		}
		m.configs[name] = def.Own
		m.wasCompacted[def.ID] = m.wasCompacted[def.ID] || topic.Compacts(def.Own)
		for _, p := range partitionsOf(name) {
			for _, e := range m.entries[streamOf(p)] {
				m.allow(e)
			}
		}
		was := m.states[name]
		now := topicState{def.ID, def.Deleting, was.life}
		switch life, known := m.lives[def.ID]; {
		case known:
			now.life = life
		case def.ID != "":
			if now.life < m.created[name] {
				k.inherit(name, now.life)
				now.life = m.created[name]
			}
			m.created[name] = now.life + 1
			m.lives[def.ID], m.names[membership.TopicID(def.UUID())] = now.life, name
		default:
			now.life = max(now.life, m.marked[name])
		}
		if m.states[name] = now; now.deleting {
			m.marked[name] = max(m.marked[name], now.life+1)
		}
		k.readImport(name, def.Import)
		for _, r := range k.model.records {
			if b := r.batch; b != nil && b.Topic == name && b.serving > 0 && b.life < now.life && now.live() {
				b.lastLife = max(b.lastLife, now.life)
			}
		}
	}
}

// inherit gives a new topic the records of one whose unacknowledged creation the catalog has lost.
func (k *checker) inherit(name string, life int) {
	for _, r := range k.model.records {
		if r.batch != nil && r.batch.Topic == name && r.batch.life >= life {
			r.batch.inherited = true
		}
	}
	for _, p := range partitionsOf(name) {
		for _, e := range k.topics.entries[streamOf(p)] {
			if e.life >= life {
				e.life, e.seen = k.topics.created[name], false
			}
		}
	}
}

// isNewest reports whether the catalog has a life of a topic, and has never had a later one.
func (k *checker) isNewest(name string, life int) bool {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	return k.topics.states[name].life == life && k.topics.created[name] == life+1
}

// entered follows a row's entry into the history.
func (k *checker) entered(c segment.Chain, row slotRow, r *record) {
	e := &entry{record: r, shard: c, pos: segment.Pos{Epoch: c.Epoch, Seq: row.seq}, sum: row.sum, offset: row.offset, salvaged: k.salvaging}
	e.wasCleaned = r.mayBeErased
	entries := k.topics.entries[r.stream]
	for i, old := range entries {
		replayed := old.pos == e.pos && old.sum == e.sum && old.offset == e.offset // all holes have the sum 0
		if replayed {
			// Since the rollback, other rows may have entered before it.
			r.entry, k.topics.entries[r.stream] = old, slices.Concat(entries[:i], entries[i+1:], []*entry{old})
			return
		}
	}
	if b := r.batch; b != nil {
		k.enterLaterTopic(r)
		if e.life = r.topicLife(); k.salvaging || k.excused(exemptInherited, b.inherited) {
			e.life = max(b.life, k.topics.states[b.Topic].life)
		}
		if r.imported != nil {
			k.importedInOrder(e)
		} else {
			k.offsetIsNew(e)
			k.offsetFollows(e)
			k.followsImport(e)
		}
		k.tagged(e, row.number)
		e.enteredIn = k.rows[c].Term
		if k.topics.allow(e); e.salvaged && e.mayClean {
			k.salvagedInOrder(e)
		}
	}
	r.entry, k.topics.entries[r.stream] = e, append(k.topics.entries[r.stream], e)
}

// enterLaterTopic makes a record a new one of the current topic, if its request was in flight when that
// topic was created. From then on it must be stored once, and be deleted with that topic.
func (k *checker) enterLaterTopic(r *record) {
	if now := k.topics.states[r.batch.Topic].life; r.topicLife() < now && now <= r.batch.lastLife {
		r.laterLife, r.inHistory, r.removed = now, false, false
	}
}

// topicLife is the life of the topic that a batch's record belongs to.
func (r *record) topicLife() int { return max(r.batch.life, r.laterLife) }

// isReadable reports whether an entry is in the history and not deleted.
func (k *checker) isReadable(v memory.View, e *entry) bool {
	return k.isLive(v, e.stream, e.shard, e.pos) && k.model.stream(e.stream).has(got{e.pos, e.sum})
}

// isFetchable reports whether a fetch of an entry's offset reads that entry. Once an importer has
// refilled a lost offset, the new entry is checked in its place.
func (k *checker) isFetchable(v memory.View, e *entry) bool {
	return k.isReadable(v, e) && !e.importedAgain()
}

// isDead reports whether an entry is deleted, or was by a change that the catalog has lost.
func (k *checker) isDead(v memory.View, e *entry) bool {
	return e.wasDead || !k.isLive(v, e.stream, e.shard, e.pos)
}

// noteDead precedes the replacement of the catalog.
func (k *checker) noteDead(v memory.View) {
	for _, entries := range k.topics.entries {
		for _, e := range entries {
			e.wasDead = k.isDead(v, e)
		}
	}
}

// noteRevived follows the replacement of the catalog.
func (k *checker) noteRevived(v memory.View) {
	for _, entries := range k.topics.entries {
		for _, e := range entries {
			if k.isReadable(v, e) {
				e.wasDead = k.excused(exemptRevived, e.wasDead)
			}
		}
	}
}

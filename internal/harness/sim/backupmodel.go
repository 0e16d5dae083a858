package sim

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// backupModel is the ledger at both ends of each round. Sim.applying guards it.
type backupModel struct {
	starts  map[int64]*roundStart   // by the time in nanoseconds
	ends    map[string]*roundEnd    // by the manifest's key
	created map[topicLife]time.Time // when each creation was acknowledged
	// journalLost means that a script has deleted a journal record, which a restore may report.
	journalLost bool
	// prunedBefore is the oldest snapshot that a prune kept.
	prunedBefore time.Time

	reads    []*bucketRead          // those that succeeded
	furthest map[string]*bucketRead // by stream; the next read resumes after it
}

func newBackupModel() backupModel {
	return backupModel{starts: map[int64]*roundStart{}, ends: map[string]*roundEnd{}, created: map[topicLife]time.Time{}, furthest: map[string]*bucketRead{}}
}

// rowID identifies a row even if a takeover reuses its position.
type rowID struct {
	stream string
	got
}

func (e *entry) id() rowID { return rowID{e.stream, got{e.pos, e.sum}} }

func (r pastRow) idIn(c segment.Chain) rowID {
	return rowID{r.stream, got{segment.Pos{Epoch: c.Epoch, Seq: r.seq}, r.sum}}
}

// roundStart is what a snapshot must reflect.
type roundStart struct {
	at        time.Time
	objects   map[string]*content
	uploaded  map[rowID]bool
	expired   map[rowID]bool // by a head in the bucket
	trims     map[string]segment.Pos
	removed   map[*record]bool
	committed map[*transaction]bool // with the commit and all rows in the bucket
	created   map[topicLife]time.Time
}

// roundEnd is what a snapshot can reflect at most.
type roundEnd struct {
	live    map[string][]got // by stream, the rows that no catalog has deleted
	dead    map[rowID]bool
	cleaned map[*entry]bool
	removed map[*record]bool
	marked  map[string]int // see topicModel
	intact  bool           // the source has lost no object

	committed map[*transaction]bool // even if a catalog has since lost the commit
}

func (e *roundEnd) isLive(stream string, row got) bool { return slices.Contains(e.live[stream], row) }

// backupMaySend checks that a backup only reads the source, and only adds to the destination.
func (k *checker) backupMaySend(c *call) {
	changesSource := c.mutates && c.bucket != k.sim.vault
	if changesSource || c.op == objstore.OpDelete {
		k.violated(ruleBackupRuns, "%s sent %s %s", c.p.name, c.what, c.key)
	}
}

// topicCreated follows an acknowledged creation.
func (k *checker) topicCreated(name string, created topics.UUID) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	for id, life := range k.topics.lives {
		if def := (topics.Definition{ID: id}); def.UUID() == created {
			k.backups.created[topicLife{name, life}] = time.Now()
		}
	}
}

func (k *checker) roundBegins() {
	now := time.Now().UnixNano()
	if k.backups.starts[now] != nil {
		return // a manifest's time cannot tell the two apart
	}
	start := &roundStart{
		at:       time.Now(),
		uploaded: k.uploadedRows(), expired: k.expiredRows(), trims: maps.Clone(k.promised.trims), removed: k.removedRecords(),
		committed: map[*transaction]bool{}, created: maps.Clone(k.backups.created), objects: maps.Clone(k.objects),
	}
	k.noteSafeCommits()
	for _, t := range k.txns.all {
		ackedByBucket := t.acknowledged && !k.sim.cfg.mirror
		inBucket := t.inBucket || ackedByBucket
		start.committed[t] = t.committed() && inBucket
	}
	k.backups.starts[now] = start
}

// uploadedRows includes those of slots that the catalog has not registered yet.
func (k *checker) uploadedRows() map[rowID]bool {
	rows := map[rowID]bool{}
	for chain, h := range k.model.chains {
		for _, row := range h.between(1, k.rows[chain].NextSeq) {
			rows[row.idIn(chain)] = true
		}
	}
	for _, o := range k.objects {
		for _, row := range o.rows {
			rows[row.idIn(o.footer.Slot.Chain)] = true
		}
	}
	return rows
}

func (k *checker) expiredRows() map[rowID]bool {
	rows := map[rowID]bool{}
	for chain, h := range k.model.chains {
		body, _, _ := k.sim.mem.body(segment.HeadKey(chain))
		head, err := segment.DecodeHead(body)
		if err != nil {
			continue // the chain has no head
		}
		for _, row := range h.between(1, head.WatermarkSeq+1) {
			rows[row.idIn(chain)] = true
		}
	}
	return rows
}

// removedRecords returns those that an acknowledged delete covers.
func (k *checker) removedRecords() map[*record]bool {
	removed := map[*record]bool{}
	for _, r := range k.model.records {
		if r.removed || r.deleted {
			removed[r] = true
		}
	}
	return removed
}

// savedInVault follows each write to the destination, including one that arrives after its process has died.
func (k *checker) savedInVault(key string) {
	isNewManifest := strings.HasPrefix(key, backup.SnapshotsPrefix) && k.backups.ends[key] == nil
	if !isNewManifest || !k.sim.vault.stands(key) {
		return
	}
	k.backups.ends[key] = k.roundEnds()
}

func (k *checker) roundEnds() *roundEnd {
	end := &roundEnd{
		live: map[string][]got{}, dead: map[rowID]bool{}, cleaned: map[*entry]bool{}, committed: map[*transaction]bool{},
		removed: k.removedRecords(), marked: maps.Clone(k.topics.marked), intact: len(k.lost) == 0,
	}
	k.sim.cat.View(func(v memory.View) { k.noteLiveRows(v, end) })
	k.noteCleanedRows(end)
	for _, t := range k.txns.all {
		end.committed[t] = t.decision != nil
	}
	return end
}

func (k *checker) noteLiveRows(current memory.View, end *roundEnd) {
	views := []memory.View{current}
	for _, former := range k.sim.back.former {
		views = append(views, former.View())
	}
	isDead := func(stream string, chain segment.Chain, at segment.Pos) bool {
		return slices.ContainsFunc(views, func(v memory.View) bool { return !k.isLive(v, stream, chain, at) })
	}
	for stream, t := range k.model.streams {
		for i, at := range t.at {
			if !isDead(stream, t.chain[i], at) {
				end.live[stream] = append(end.live[stream], got{at, t.total[i+1] - t.total[i]})
			}
		}
	}
	for stream, entries := range k.topics.entries {
		for _, e := range entries {
			end.dead[e.id()] = isDead(stream, e.shard, e.pos)
		}
	}
}

// noteCleanedRows includes the gaps of objects that no ref names yet, because a rebuild can choose those.
func (k *checker) noteCleanedRows(end *roundEnd) {
	gaps := map[streamPos]bool{}
	for _, o := range k.objects {
		maps.Copy(gaps, o.cleaned)
	}
	for stream, entries := range k.topics.entries {
		for _, e := range entries {
			end.cleaned[e] = e.wasCleaned || gaps[streamPos{stream, e.pos}]
		}
	}
}

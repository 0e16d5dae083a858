package sim

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// checker holds the world to I1 to I8 after every step. Sim.applying guards all but the
// findings.
type checker struct {
	sim     *Sim
	model   *model
	objects map[string]*content
	named   map[string]bool      // keys that refs name
	died    map[string]time.Time // when the last ref of a key went
	rows    map[segment.Chain]catalog.ChainRow
	live    map[string]segment.Pos // of streams
	trims   map[string]segment.Pos // the highest that the operator asked for
	asked   map[segment.Chain]segment.Seq
	removed map[segment.Chain]bool // a consumer's removal was asked for

	leftovers []leftover

	owners   map[termOf]string   // machines
	doomed   map[string]bool     // keys that were condemned while an object stood there
	burnedIn map[string]int      // the era in which each key was burned
	lost     map[string]*content // keys that an event took out of every bucket
	promised promises
	mirror   mirrorModel
	topics   topicModel
	txns     transactionModel
	backups  backupModel
	erasures erasureLedger
	changes  uint64

	storedNext   map[segment.Chain]segment.Seq   // after the last stored slot that has joined the history
	promotedNext []map[segment.Chain]segment.Seq // see notePromotedEnds
	condemned    map[segment.Chain]segment.ID    // by the chain's head

	lives map[string][]segment.Pos // by stream: the position after its last row, each time it was forgotten
	ends  map[string]segment.Pos   // likewise, for the streams in the catalog

	deletes map[string][]streamDelete // by stream, from the operator's first request to delete it

	closing map[segment.Epoch]time.Time // when a reshard first marked the epoch closing

	consumers  map[segment.Chain]consumerPromise
	expiring   bool             // a script applies shard retention through trims
	cuts       map[string][]cut // by stream
	unsalvaged map[string]bool  // streams that salvage listed as skipped

	carriedClaims map[string][]assign.Claim // by key: claims of local rows that another such claim replaced

	lostClaims  []termOf  // terms whose claim of local rows a replaced catalog has lost
	preempted   []termOf  // terms that an automatic writer ended without waiting for the lease
	pinnedUntil time.Time // a scenario allows no shard to move before this

	pending   []func() // checks that need the final history
	prefix    prefixLedger
	salvaging bool // an append of salvage is in flight

	mu       sync.Mutex // findings, exempted
	findings []Finding
	exempted Coverage
}

func newChecker(s *Sim) *checker {
	return &checker{
		lives: map[string][]segment.Pos{}, ends: map[string]segment.Pos{}, topics: newTopicModel(), txns: newTransactionModel(), exempted: Coverage{},
		closing: map[segment.Epoch]time.Time{}, consumers: map[segment.Chain]consumerPromise{}, cuts: map[string][]cut{}, unsalvaged: map[string]bool{},
		sim: s, model: s.model, objects: map[string]*content{}, named: map[string]bool{}, died: map[string]time.Time{},
		rows: map[segment.Chain]catalog.ChainRow{}, live: map[string]segment.Pos{}, trims: map[string]segment.Pos{},
		asked: map[segment.Chain]segment.Seq{}, removed: map[segment.Chain]bool{}, owners: map[termOf]string{}, doomed: map[string]bool{}, burnedIn: map[string]int{}, lost: map[string]*content{}, promised: newPromises(),
		storedNext: map[segment.Chain]segment.Seq{}, condemned: map[segment.Chain]segment.ID{},
		carriedClaims: map[string][]assign.Claim{}, backups: newBackupModel(), deletes: map[string][]streamDelete{},
	}
}

// violated records that a rule was broken.
func (k *checker) violated(rule Rule, format string, args ...any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.findings) < 20 {
		k.findings = append(k.findings, Finding{rule, fmt.Sprintf(format, args...)})
	}
}

func (k *checker) broken() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.findings) > 0
}

// after looks at what a step changed.
func (k *checker) after(c *call) {
	if c.store() {
		k.afterRequest(c)
		return
	}
	changes := k.sim.cat.Changes()
	if changes == k.changes {
		return
	}
	k.changes = changes
	if strings.HasPrefix(c.key, topic.TopicKeys) {
		k.readTopics()
	} else if k.sim.cfg.topics && strings.HasPrefix(c.key, statetable.Deleted) {
		k.readDeletes()
	}
	k.sim.cat.View(func(v memory.View) {
		k.chains(v)
		k.resharded(v, c)
		k.forgot(v, c)
		k.trimmed(v, c)
		k.noteDeletes(v)
		k.burned(v, c)
		k.noteCut(v, c)
		k.consumersKept(v)
		switch c.what {
		case "cat AbsorbSlot", "cat CommitRewrite", "cat RetireRefs", "cat TrimStream", "cat TrimStreams", "cat DeleteStream", "cat RaiseWatermark", "cat AcceptLoss", "cat ForgetStreams":
			k.refs(v)
			k.stayDeleted(v)
		}
	})
	k.mirrored()
	k.checkReceipts()
	k.noteFailovers()
	if strings.HasPrefix(c.key, statetable.SessionLoss) {
		k.evidenceJustified()
	}
	if strings.HasPrefix(c.key, txn.HeadKeys) {
		k.readTransactions(false)
		k.transactionsWhole()
	}
}

func (k *checker) afterRequest(c *call) {
	if v := c.bucket.Violations(); len(v) > c.bucket.seen {
		for _, text := range v[c.bucket.seen:] {
			k.violated("referee", "%s: %s", c.bucket.Name(), text)
		}
		c.bucket.seen = len(v)
	}
	if c.op != objstore.OpPut && c.op != objstore.OpComplete {
		return
	}
	switch c.bucket {
	case k.sim.mem:
		k.written(c.p, c.object)
	case k.sim.vault:
		k.savedInVault(c.object)
	default:
		k.copied(c.bucket, c.object)
	}
}

// written decodes what stands at a key now.
func (k *checker) written(p *process, key string) {
	if isMirrorKey(key) {
		return
	}
	parsed, err := segment.ParseKey(key)
	if err != nil {
		k.violated("key-format", "key %q of no shape of ours: %v", key, err)
		return
	}
	switch parsed.Kind {
	case segment.KeySlot:
		if !p.rebuilds {
			k.published(parsed)
		}
	case segment.KeyStream, segment.KeyPack:
	case segment.KeyHead:
		k.headWritten(p, parsed.Chain)
		return
	case segment.KeyJournal:
		k.journaled(key)
		return
	case segment.KeyWitness:
		if parsed.N != 0 {
			k.sim.cover.hit("witness rotated")
		}
		k.sim.compareMarks()
		return
	default:
		return
	}
	body, etag, ok := k.sim.mem.body(key)
	if !ok {
		return // the write did not come to that
	}
	if old := k.objects[key]; old != nil {
		if k.lost[key] != nil && old.digest == digest(body) {
			old.etag = etag // it was sent once more
		}
		if old.etag == etag {
			return
		}
		if !k.mayOverwrite(key) {
			k.violated("format", "object %s was overwritten", key)
			return
		}
		if k.sim.standsAsItWas(key, old) {
			return // another bucket of the set has what readers believe
		}
	}
	o, err := k.decode(body)
	if err != nil {
		k.violated("I2", "object %s does not decode: %v", key, err)
		return
	}
	o.etag, o.size, o.digest = etag, int64(len(body)), digest(body)
	k.objects[key] = o
	if k.arrivesAfterPurge(key) {
		k.leftovers = append(k.leftovers, leftover{key, o, k.era()})
	}
	if len(o.cleaned) > 0 && parsed.Kind != segment.KeySlot {
		k.sim.cleanedUploaded()
	}
}

// acknowledged takes in that a client was told yes.
func (k *checker) acknowledged(p *process, recs []*record, res localtier.Result, ack localtier.Ack) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	chain := segment.Chain{Epoch: res.Epoch, Shard: res.Shard}
	if n := int(res.Last-res.First) + 1; n != len(recs) {
		k.violated("I1", "%s: %d rows acknowledged as seqs %d to %d of %s", p.name, len(recs), res.First, res.Last, chain)
	}
	h := k.model.chain(chain)
	for i, r := range recs {
		r.acked, r.chain, r.term, r.seq = ack, chain, res.Term, res.First+segment.Seq(i)
		k.issued(p, r)
		if ack != localtier.AckLocal {
			k.acknowledgedFromBucket(r)
		}
		past := r.seq <= h.last()
		switch {
		case past && r.inHistory:
		case ack == localtier.AckMirrored && r.mirrored && k.excused(exemptMirrorLost, len(k.sim.back.former) > 0): // the catalog has lost it, or the slot before it
		case ack != localtier.AckLocal && !k.excused(exemptAwaitsReplay, r.was):
			k.violated("I8", "%s acknowledged %q as %s, at %s seq %d, where the history has %d rows and this is not among them", p.name, short(r.payload), ack, chain, r.seq, h.last())
		case !past:
			h.waiting[r.seq] = append(h.waiting[r.seq], r)
		}
	}
	k.stranded(recs)
}

func short(s string) string { return s[:min(len(s), 20)] }

// consumerAsked takes in how far a consumer was moved at most.
func (k *checker) consumerAsked(c segment.Chain, to segment.Seq) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	k.asked[c] = max(k.asked[c], to)
}

func (k *checker) consumerGoes(c segment.Chain) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	k.removed[c] = true
	delete(k.consumers, c)
}

// openFailed takes in why a writer did not start.
func (k *checker) openFailed(p *process, err error) {
	switch kind := kindOf(err); kind {
	case "leftover", "corrupt", "halted", "other":
		if p.alive() {
			k.violated(ruleStart, "%s cannot open its directory: %v", p.name, err)
		}
	}
}

package sim

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// transactionPlants are bugs in Kafka transactions. Random runs find them all.
func transactionPlants() []Plant {
	plant := func(name string, rule Rule, bug func(*Config), tunes ...func(*Config)) Plant {
		return Plant{Name: "transactions: " + name, Rules: []Rule{rule}, plant: bug, tune: func(cfg *Config) {
			onlyTransactions(cfg)
			for _, tune := range tunes {
				tune(cfg)
			}
		}}
	}
	above := func(wrap func(catalog.Catalog) catalog.Catalog) func(*Config) {
		return func(cfg *Config) {
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return wrap(c) }
		}
	}
	hiding := func(from string) func(*Config) {
		return above(func(c catalog.Catalog) catalog.Catalog { return hidesState{c, from} })
	}
	misreading := func(from, text, as string) func(*Config) {
		return above(func(c catalog.Catalog) catalog.Catalog { return misreadsState{c, from, text, as} })
	}
	remembering := func(during txn.State) func(*Config) {
		return above(func(c catalog.Catalog) catalog.Catalog { return remembersOpen{c, new(sync.Map), during} })
	}
	needingTopics := func(refuses bool) func(*Config) {
		return above(func(c catalog.Catalog) catalog.Catalog { return needsTopics{c, new(sync.Map), refuses} })
	}
	unlimitedIn := func(function string) func(*Config) { return func(cfg *Config) { cfg.Hooks.UnlimitedIn = function } }
	const reader, noRange = "(*View).next", `"first":18446744073709551615`
	withoutAborts := func(from string) func(*Config) { return misreading(from, `"last"`, noRange+`,"last"`) }
	withoutVoids := func(from string) func(*Config) { return misreading(from, `"void":true`, noRange) }

	delays := func(cfg *Config) { cfg.txns.delayed, cfg.txns.producers, cfg.txns.readers = 30, 4, 0 }
	rebuilt := func(cfg *Config) { cfg.load.dropsLast, cfg.txns.readers = true, 0 }
	unmirrored := func(cfg *Config) { cfg.mirror = false }
	uploadsLate := func(cfg *Config) { cfg.SegmentAge = time.Minute }
	slow := func(cfg *Config) {
		cfg.txns.think, cfg.txns.producers, cfg.txns.readers, cfg.Span = time.Minute, 5, 4, 45*time.Second
	}
	deletes := func(cfg *Config) {
		cfg.load.topicDeletes, cfg.txns.producers, cfg.txns.readers, cfg.txns.aborted, cfg.txns.think, cfg.Span = 3, 5, 0, 0, 15*time.Second, 45*time.Second
	}
	abandons := func(cfg *Config) {
		cfg.txns.abandoned, cfg.txns.aborted, cfg.txns.producers, cfg.txns.readers, cfg.Span = 100, 0, 5, 0, 45*time.Second
	}
	intruders := func(cfg *Config) { cfg.txns.intruded, cfg.txns.readers = 100, 0 }
	return []Plant{
		plant("a row gets the previous number", ruleAborted, remembering(""), func(cfg *Config) { cfg.txns.readers, cfg.txns.aborted = 0, 0 }),
		plant("a batch is stored after the end", ruleFenced, remembering(txn.Empty), func(cfg *Config) { cfg.txns.fenced = 70 }),
		plant("a late batch is stored after the abort", ruleFenced, remembering(txn.CompleteAbort), func(cfg *Config) { cfg.txns.overtaken = 100 }),
		plant("a late request reaches the next transaction", ruleAtomic, func(cfg *Config) { cfg.Hooks.NoConnectionAge = true }, delays),
		plant("a new owner has no lower bound", ruleStable, misreading(".listOpen", `"seq":`, `"epoch":99,"seq":`), slow, func(cfg *Config) { cfg.load.ownerCrashes = 1 }),
		plant("a reshard loses the open transactions", ruleStable, misreading(".listOpen", `"topics"`, `"other"`), slow, func(cfg *Config) { cfg.Reshards = 2 }),
		plant("a batch is acknowledged before it is durable", ruleAtomic, func(cfg *Config) {
			cfg.Hooks.Writer = func(w broker.Writer) broker.Writer { return hastyWriter{w} }
		}, unmirrored, func(cfg *Config) { cfg.load.ownerCrashes, cfg.load.outage = 4, 30*time.Second }),

		plant("a reader overlooks aborts", ruleAborted, withoutAborts(reader)),
		plant("a reader's outcomes are older than its rows", ruleAborted, misreading(reader, `"open"`, `"other"`)),
		plant("a fetch passes an open transaction", ruleStable, func(cfg *Config) {
			cfg.Hooks.Fetched = func(f *topics.Fetched) {
				if f.Count == 0 && f.Stable >= 0 && f.Stable < f.End {
					f.Resume = f.End
				}
			}
		}),
		plant("pending offsets are reported as stable", ruleStable, hiding(".Unstable")),
		plant("a commit omits its offsets", ruleAtomic, hiding(".ApplyPending")),
		plant("offsets are sent without a generation", ruleOwner, func(cfg *Config) { cfg.Hooks.NoGeneration = true }, func(cfg *Config) {
			cfg.load.members, cfg.txns.members, cfg.txns.producers, cfg.txns.readers, cfg.Span = 10, 100, 0, 0, 2*time.Minute
		}),
		plant("a timeout runs while no writer does", ruleEnds, misreading(".sweepLanes", `"attended"`, `"other"`)),
		plant("a transaction times out before it is resumed", ruleEnds, above(func(c catalog.Catalog) catalog.Catalog {
			const sweep = "(*Coordinator).sweep"
			return misreadsState{misreadsState{c, sweep, `"attended"`, `"other"`}, sweep, `"deadline":"2`, `"deadline":"1`}
		}), func(cfg *Config) { cfg.txns.resumed = 70 }),

		plant("a deleted topic blocks the commit", ruleDropped, needingTopics(true), deletes),
		plant("a deleted topic keeps its pending offset", ruleDropped, needingTopics(false), deletes),
		plant("a new ID starts at epoch 1", ruleFound, above(func(c catalog.Catalog) catalog.Catalog { return knowsEveryID{c} })),
		plant("an open transaction is listed as empty", ruleFound, misreading("transactions.(*Session).List", string(txn.Ongoing), string(txn.Empty)), abandons),
		plant("a new owner describes the wrong producer", ruleFound, misreading(".listOpen", `"producer_id"`, `"other"`), abandons, func(cfg *Config) { cfg.load.ownerCrashes = 1 }),
		plant("a token reaches any ID at the coordinator", ruleToken, unlimitedIn(".checkID"), intruders),
		plant("a token lists every ID", ruleToken, unlimitedIn("transactions.(*Session).List"), intruders),
		plant("a token produces for any ID", ruleToken, unlimitedIn(".produceGrant"), intruders),

		plant("a commit does not wait for the bucket", ruleDurable, inMirror(func(m mirrortable.Store) mirrortable.Store { return seemsEnabled{m} }), rebuilt, unmirrored),
		plant("aborts are not journaled", ruleAborted, hiding(".readHidden"), rebuilt, unmirrored),
		plant("offsets are not journaled", ruleAtomic, misreading(".listOutcomes", `"partitions":`, `"partitions":{},"other":`), rebuilt, unmirrored),
		plant("a rebuild restores a commit without its rows", ruleAtomic, inMirror(func(m mirrortable.Store) mirrortable.Store { return seemsEmpty{m} }), rebuilt, uploadsLate),
		plant("an unknown transaction has committed", ruleAborted, withoutVoids(reader), rebuilt, unmirrored),
		plant("salvage appends uncommitted rows", ruleAborted, withoutVoids("(*topicRules).committed"), rebuilt, uploadsLate),
		plant("a failover reuses numbers", ruleAtomic, above(func(c catalog.Catalog) catalog.Catalog { return sameSession{c} }), uploadsLate, failsOver),
		plant("a failover is taken for a restart", ruleUnreported, func(cfg *Config) { cfg.Hooks.SameTimelineIn = "lostcommits.Read" }, uploadsLate, failsOver, losesWriter),
		plant("a commit overlooks lost rows", ruleAtomic, func(cfg *Config) {
			cfg.Hooks.SameTimelineIn = "txn.ReadRule" // otherwise a new coordinator fences every earlier producer
			hiding(".readShardStates")(cfg)
		}, uploadsLate, failsOver, losesWriter),

		plant("an aborted row replaces a value", ruleLastValue, withoutAborts(".loadOutcomes"), func(cfg *Config) {
			cfg.clean, cfg.txns.aborted = cleanLoad{keys: 3, maxLag: 20 * time.Second, keyBytes: 4 << 10}, 80
		}),
		plant("salvage takes aborted rows for compaction", "I1", misreading(".WasCompacted", `"id"`, `"was_compacted":true,"id"`), unmirrored, func(cfg *Config) {
			cfg.load.ownerCrashes, cfg.load.outage, cfg.txns.readers, cfg.Span, cfg.clean.beforeSalvage = 1, 15*time.Second, 0, time.Minute, true
		}),
		plant("an abort is forgotten before its rows", ruleAborted, misreading(".eachAbort", `"topics"`, `"other"`)),
	}
}

// onlyTransactions makes a short run with mirrored transactions and few faults.
func onlyTransactions(cfg *Config) {
	*cfg = cfg.WithTopics()
	cfg.load, cfg.txns = topicLoad{outage: time.Second}, transactionLoad{producers: 2, readers: 2, aborted: 30, pace: 2 * time.Second, think: 3 * time.Second}
	cfg.Events, cfg.Reshards, cfg.Shards, cfg.Buckets, cfg.Auditors = 0, 0, 1, 1, 0
	cfg.Span, cfg.Pace, cfg.Lease, cfg.Rates = 25*time.Second, time.Hour, 6*time.Second, Rates{Wait: 4, Refused: 2, Lost: 2}
	cfg.auto, cfg.mirror, cfg.mirrorMax, cfg.Rollback, cfg.Drop = false, true, 0, false, false
}

// failsOver loses about a transaction of each producer, and rarely anything that the witness shows.
func failsOver(cfg *Config) {
	cfg.Rollback, cfg.failoverAt, cfg.failoverSteps, cfg.Span, cfg.txns.readers = true, "AppendMirror", 60, 40*time.Second, 0
}

// losesWriter kills a writer in the failover, while many transactions are open.
func losesWriter(cfg *Config) {
	cfg.load.diesWithCatalog, cfg.load.outage = true, 30*time.Second
	cfg.txns.producers, cfg.txns.aborted, cfg.txns.think, cfg.Span = 8, 0, 6*time.Second, 25*time.Second
}

// remembersOpen shows a partition's owner an earlier open transaction of an ID.
type remembersOpen struct {
	catalog.Catalog
	open   *sync.Map // of catalog.StateRecord, by key
	during txn.State // of the ID; empty for always
}

func (c remembersOpen) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	r, err := c.Catalog.GetState(ctx, key)
	if err != nil || !strings.HasPrefix(key, txn.ProducerKeys) || !calledFrom(".readTransaction") {
		return r, err
	}
	if old, ok := c.open.Load(key); ok && bytes.Contains(r.Value, []byte(c.during)) {
		r, _ = old.(catalog.StateRecord)
	} else if bytes.Contains(r.Value, []byte(txn.Ongoing)) {
		c.open.Store(key, r)
	}
	return r, nil
}

// needsTopics makes a commit fail on a deleted topic, or shows it the topic as it was before.
type needsTopics struct {
	catalog.Catalog
	live    *sync.Map // of catalog.StateRecord, by key
	refuses bool
}

func (c needsTopics) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	r, err := c.Catalog.GetState(ctx, key)
	if !strings.HasPrefix(key, topic.TopicKeys) {
		return r, err
	}
	if err == nil {
		c.live.LoadOrStore(key, r)
	} else if old, ok := c.live.Load(key); ok && errors.Is(err, catalog.ErrNotFound) && calledFrom(".ApplyPending") {
		if r, _ = old.(catalog.StateRecord); c.refuses {
			return r, topics.ErrNoTopic
		}
		return r, nil
	}
	return r, err
}

func (c needsTopics) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	return memory.Unbatched(c).GetStates(ctx, keys)
}

// knowsEveryID shows a coordinator a record with epoch 0 for an ID that has none.
type knowsEveryID struct{ catalog.Catalog }

func (c knowsEveryID) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	r, err := c.Catalog.GetState(ctx, key)
	if !errors.Is(err, catalog.ErrNotFound) || !calledFrom("(*batch).readProducers") {
		return r, err
	}
	id, err := hex.DecodeString(path.Base(key))
	return catalog.StateRecord{Key: key, Value: fmt.Appendf(nil, `{"id":%q,"producer_id":%d,"state":%q}`, id, crc32.ChecksumIEEE(id), txn.Empty)}, err
}

// sameSession shows every lane as written in the database's current session.
type sameSession struct{ catalog.Catalog }

func (c sameSession) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	if prefix != txn.HeadKeys || !calledFrom(".ReadUpdate") {
		return c.Catalog.ListState(ctx, prefix, after, limit)
	}
	now, err := c.Session(ctx)
	if err != nil {
		return catalog.StatePage{}, err
	}
	return misreadsState{c.Catalog, "", `"session":`, fmt.Sprintf(`"session":%q,"other":`, now)}.ListState(ctx, prefix, after, limit)
}

// hastyWriter acknowledges the batches of transactions after a second, even if the bucket lacks them.
type (
	hastyWriter  struct{ broker.Writer }
	hastyLog     struct{ topic.Log }
	hastyPending struct{ topic.Pending }
)

func (w hastyWriter) Topics() topic.Log { return hastyLog{w.Writer.Topics()} }

func (l hastyLog) Enqueue(ctx context.Context, stream, namespace string, b topic.Batch) (topic.Pending, error) {
	pending, err := l.Log.Enqueue(ctx, stream, namespace, b)
	if err == nil && b.Transaction != 0 {
		pending = hastyPending{pending}
	}
	return pending, err
}

func (p hastyPending) Wait(ctx context.Context) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	offset, err := p.Pending.Wait(ctx)
	if errors.Is(err, topic.ErrUncertain) {
		return -1, nil
	}
	return offset, err
}

// seemsEnabled tells a commit that mirroring is enabled.
type seemsEnabled struct{ mirrortable.Store }

func (m seemsEnabled) Known() mirrortable.Mode {
	if calledFrom("(*Cuts).Await") {
		return mirrortable.Enabled
	}
	return m.Store.Known()
}

// seemsEmpty tells a cut that all rows are in the bucket.
type seemsEmpty struct{ mirrortable.Store }

func (m seemsEmpty) Status(ctx context.Context) (mirrortable.Status, error) {
	status, err := m.Store.Status(ctx)
	if calledFrom("(*snapshot).readMirrored") {
		status.Extents = nil
	}
	return status, err
}

package sim

import (
	"context"
	"encoding/json"
	"io"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// topicPlants are bugs in deletes, offsets and groups. Random runs find them all. Their tuning only
// chooses which events are frequent.
func topicPlants() []Plant {
	plant := func(name string, rule Rule, bug func(*Config), load topicLoad, tunes ...func(*Config)) Plant {
		return Plant{Name: "topics: " + name, Rules: []Rule{rule}, plant: bug, tune: func(cfg *Config) {
			*cfg = cfg.WithTopics()
			cfg.load, cfg.Events, cfg.Reshards, cfg.Shards, cfg.Buckets, cfg.Span = load, 0, 0, 1, 1, 90*time.Second
			cfg.load.outage, cfg.Lease, cfg.Rates = 20*time.Second, 6*time.Second, Rates{Wait: 4, Refused: 2, Lost: 2}
			cfg.auto, cfg.mirror, cfg.mirrorMax, cfg.Rollback, cfg.Drop = false, false, 0, false, false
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
	dropping := func(family string) func(*Config) {
		return above(func(c catalog.Catalog) catalog.Catalog { return dropsState{c, family} })
	}
	writer := func(wrap func(broker.Writer) broker.Writer) func(*Config) {
		return func(cfg *Config) { cfg.Hooks.Writer = wrap }
	}
	loneAutoWriter := func(cfg *Config) { cfg.auto, cfg.Writers, cfg.Pace = true, 1, time.Hour }
	rebuilt := func(cfg *Config) { cfg.mirror, cfg.load.dropsLast, cfg.Span = true, true, 30*time.Second }
	uploadsSoon := func(cfg *Config) { cfg.SegmentAge = time.Second }
	uploadsLate := func(cfg *Config) { cfg.SegmentAge, cfg.Pace = time.Minute, time.Hour }
	manyJobs := func(cfg *Config) { cfg.Pace, cfg.localOnly = 2*time.Second, true }
	failover := func(cfg *Config) {
		cfg.mirror, cfg.Rollback, cfg.failoverAt, cfg.failoverSteps, cfg.Auditors = true, true, "AppendMirror", 60, 0
		cfg.Span *= 2
		cfg.Steps = 1800
		uploadsLate(cfg)
	}
	forgets := func(cfg *Config) {
		cfg.forgets, cfg.ReadGrace, cfg.auditPause, cfg.Steps, cfg.Span = true, 4*time.Second, 0, 6000, 2*time.Minute
	}
	savesNoEnds := hiding(".partitionPrefix") // as release 0.4.0, whose gaps consumers must still cross
	removals := topicLoad{ownerCrashes: 1, removals: 6}
	return []Plant{
		plant("a deletion overlooks acks=1", ruleFinal, above(func(c catalog.Catalog) catalog.Catalog { return allTermsClean{c} }), topicLoad{ownerCrashes: 1, topicDeletes: 10}, loneAutoWriter),
		plant("a deletion is not recorded", ruleFinal, dropping(statetable.Deleted), topicLoad{ownerCrashes: 1, topicDeletes: 3}),
		plant("a forced delete skips the writer", ruleFinal, above(func(c catalog.Catalog) catalog.Catalog { return hidesHolder{c} }), removals, manyJobs),
		plant("a deleted prefix is not recorded", ruleFinal, hiding(".addPrefixes"), removals, manyJobs),
		plant("salvage has only the horizon", "I1", hiding(".OutstandingDisks"), topicLoad{ownerCrashes: 1, purgedJobs: 5}, manyJobs, forgets),
		plant("DeleteRecords overlooks acks=1", ruleFinal, writer(func(w broker.Writer) broker.Writer { return pausesNothing{w} }), topicLoad{hastyDeletes: 50}),
		plant("a failover leaves no gap", ruleOffset, hiding(".SkipDoubtfulOffsets"), topicLoad{members: 2, diesWithCatalog: true}, failover),
		plant("a failover is not reported", ruleUnreported, hiding(".RetireEarlier"), topicLoad{diesWithCatalog: true}, failover),
		plant("a rebuild leaves no gap", ruleOffset, above(hidesEnds), topicLoad{members: 1}, rebuilt, uploadsLate),
		plant("a rebuild's gap resets a group", ruleOffset, hiding(".skipLeadingGap"), topicLoad{members: 1, recordDeletes: 20, expiries: 3}, rebuilt),
		plant("the gap after an expiry resets a group", ruleOffset, writer(func(w broker.Writer) broker.Writer { return forgetsGap{w} }), topicLoad{members: 1, ownerCrashes: 3, expiries: 4}, savesNoEnds),
		plant("a gap at the end is not crossed", ruleOffset, func(cfg *Config) { cfg.Hooks.Fetched = func(f *topics.Fetched) { f.AtEnd = false } }, topicLoad{members: 1}, rebuilt, uploadsSoon),
		plant("a commit applies to the next topic", ruleGroup, above(func(c catalog.Catalog) catalog.Catalog { return oneTopicID{c} }), topicLoad{members: 2, topicDeletes: 6}),
		plant("a partition moves before its revocation", ruleOwner, func(cfg *Config) { cfg.Hooks.Beat = func(b *membership.Beat) { clear(b.Owned) } }, topicLoad{members: 3, newProtocol: 70}),
		plant("the retry of deleted batches is refused", ruleRetry, above(func(c catalog.Catalog) catalog.Catalog { return hidesDeletedBatches{c} }), topicLoad{recordDeletes: 20, lostAcks: 80}, rebuilt),
		plant("a retry after salvage is stored twice", "I1", writer(func(w broker.Writer) broker.Writer { return dropsCondition{w} }), topicLoad{lostAcks: 50}, rebuilt, uploadsLate),
		plant("an append in two quarantines is stored twice", "I1", overlooksOtherQuarantines, topicLoad{ownerCrashes: 3, lostAcks: 100}, uploadsLate, uploadsFail, func(cfg *Config) {
			cfg.Writers, cfg.Auditors, cfg.Lease, cfg.load.outage = 3, 0, 3*time.Second, time.Second
		}),
		plant("the minimum acknowledgement is ignored", "I8", dropping(statetable.RebuildMinAck), topicLoad{ownerCrashes: 3, minAck: acklevel.Shared}),
		plant("an auditor overlooks a failover", "I4", above(func(c catalog.Catalog) catalog.Catalog { return oneSession{c} }), topicLoad{diesWithCatalog: true}, func(cfg *Config) {
			cfg.Rollback, cfg.failoverAt, cfg.failoverSteps, cfg.ReadGrace = true, "CommitRewrite", 1, time.Hour
			cfg.Steps, cfg.auditPause, cfg.OrphanGrace = 2000, 0, 15*time.Second
		}),
	}
}

// uploadsFail lets writers take shards over, but publish no rows until the faults end.
func uploadsFail(cfg *Config) {
	cfg.Hooks.Requests = func(name string, d objstore.Driver) objstore.Driver {
		if name[0] == 'w' {
			return refusesUploads{d}
		}
		return d
	}
}

type refusesUploads struct{ objstore.Driver }

func (d refusesUploads) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, o objstore.PutOptions) (objstore.Info, error) {
	if calledFrom(".publishLoop") {
		return objstore.Info{}, objstore.ErrUnavailable
	}
	return d.Driver.Put(ctx, key, body, size, o)
}

func overlooksOtherQuarantines(cfg *Config) {
	salvaged := map[stranded.SalvageOrigin]bool{}
	cfg.Hooks.Writer = func(w broker.Writer) broker.Writer { return dropsSecondOrigin{w, salvaged} }
}

// dropsSecondOrigin hides the origin of an append that was salvaged before. A client's retry still
// finds the first copy.
type dropsSecondOrigin struct {
	broker.Writer
	salvaged map[stranded.SalvageOrigin]bool // by checksum, sequence and producer
}

func (w dropsSecondOrigin) AppendWith(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (localtier.Result, error) {
	request := stranded.ParseSalvageRequest(o.IfLast)
	origin := request.Origin
	if origin == nil {
		return w.Writer.AppendWith(ctx, stream, rows, o)
	}
	id := stranded.SalvageOrigin{Producer: origin.Producer, Sequence: origin.Sequence, Sum: origin.Sum}
	if w.salvaged[id] {
		request.Origin = nil
		o.IfLast = request.String()
	}
	res, err := w.Writer.AppendWith(ctx, stream, rows, o)
	w.salvaged[id] = w.salvaged[id] || err == nil
	return res, err
}

// hidesEnds shows a writer no saved end and no loss.
func hidesEnds(c catalog.Catalog) catalog.Catalog {
	return hidesState{hidesState{c, ".readEnds"}, ".readEnd"}
}

// allTermsClean tells a delete that a crashed writer has published its rows.
type allTermsClean struct{ catalog.Catalog }

func (c allTermsClean) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	if strings.HasPrefix(key, statetable.Clean) && calledFrom(".endedCleanly") {
		return catalog.StateRecord{Value: []byte("[1,2,3,4,5,6,7,8]")}, nil
	}
	return c.Catalog.GetState(ctx, key)
}

// oneTopicID shows groups the same ID for every topic of a name.
type oneTopicID struct{ catalog.Catalog }

func (c oneTopicID) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	r, err := c.Catalog.GetState(ctx, key)
	if def := new(topics.Definition); strings.HasPrefix(key, topic.TopicKeys) && calledFrom(".liveTopics") && json.Unmarshal(r.Value, def) == nil {
		def.ID = key
		r.Value, err = json.Marshal(def)
	}
	return r, err
}

func (c oneTopicID) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	return memory.Unbatched(c).GetStates(ctx, keys)
}

type hidesDeletedBatches struct{ catalog.Catalog }

func (c hidesDeletedBatches) Plan(ctx context.Context, r catalog.PlanRequest) (catalog.Plan, error) {
	if calledFrom(".findDeletedBatch") {
		return catalog.Plan{}, nil
	}
	return c.Catalog.Plan(ctx, r)
}

type oneSession struct{ catalog.Catalog }

func (c oneSession) Session(ctx context.Context) (catalog.Session, error) {
	if calledFrom(".tryRecordSession") {
		return "1", nil
	}
	return c.Catalog.Session(ctx)
}

// forgetsGap hides where a partition skipped offsets because its last rows had expired.
type forgetsGap struct{ broker.Writer }

func (w forgetsGap) Topics() topic.Log { return logWithoutGap{w.Writer.Topics()} }

type logWithoutGap struct{ topic.Log }

func (l logWithoutGap) Begins(ctx context.Context, stream string, ended func(uint64) bool) (topic.Begins, error) {
	got, err := l.Log.Begins(ctx, stream, ended)
	got.End.Skipped = topic.Gap{}
	return got, err
}

func (l logWithoutGap) End(ctx context.Context, stream string) (topic.End, error) {
	end, err := l.Log.End(ctx, stream)
	end.Skipped = topic.Gap{}
	return end, err
}

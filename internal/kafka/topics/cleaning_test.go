package topics

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// cleanSite has the compacted topic "orders". Its read grace is a minute, and its orphan grace an hour.
type cleanSite struct {
	*topicSite
	w   *topicWriter
	cfg node.AuditorConfig
	// around wraps the catalog calls of auditors, if it is set.
	around verbs.Func
}

func inCleanSite(t *testing.T, configs string, test func(*testing.T, *cleanSite)) {
	inTopicSite(t, 1, func(t *testing.T, site *topicSite) {
		x := &cleanSite{topicSite: site, w: site.start()}
		x.cfg = node.AuditorConfig{Once: true, Duties: auditor.Config{Concurrency: 1}, Settle: settle.Config{SettleAge: -1, Outputs: 1}}
		x.w.create("orders", 1)
		for config := range strings.FieldsSeq("cleanup.policy=compact " + configs) {
			name, value, _ := strings.Cut(config, "=")
			x.Must(setConfig(t, x.w.Session, name, value))
		}
		test(t, x)
	})
}

// tryAudit runs a new auditor until nothing is due.
func (x *cleanSite) tryAudit(duties ...string) (auditor.Summary, error) {
	synctest.Wait() // so that the requests of the writer are not counted
	n, cfg := x.Node(nil), x.cfg
	if cfg.Duties.Duties = duties; x.around != nil {
		n.Catalog = verbs.Around(n.Catalog, x.around)
	}
	return sitetest.Must(n.NewAuditor(cfg))(x.T).Once(x.T.Context(), auditor.OnceOptions{})
}

func (x *cleanSite) audit(duties ...string) auditor.Summary {
	x.T.Helper()
	return sitetest.Must(x.tryAudit(duties...))(x.T)
}

// idle stops the writer, and audits n times, each after a pause.
func (x *cleanSite) idle(n int, pause time.Duration, duties ...string) {
	x.T.Helper()
	x.w.Stop()
	for range n {
		time.Sleep(pause)
		x.audit(duties...)
	}
}

func pairOf(r *topic.Record) string {
	if r.Value == nil {
		return string(r.Key)
	}
	return string(r.Key) + "=" + string(r.Value)
}

// replay reads the first partition through a new writer, whose disk is empty.
func (x *cleanSite) replay() (pairs []string) {
	x.T.Helper()
	x.w.Stop()
	x.w = x.start()
	offset, _, err := x.w.ListOffset(x.T.Context(), orders0, Earliest)
	for x.Must(err); ; {
		got := x.w.fetch(offset)
		if x.Must(got.Err); len(got.Records) == 0 {
			return pairs
		}
		for _, r := range got.Records {
			pairs, offset = append(pairs, pairOf(&r)), r.Offset+1
		}
	}
}

func (x *cleanSite) wantPairs(want string) {
	x.T.Helper()
	if got := strings.Join(x.replay(), " "); got != want {
		x.T.Fatalf("the partition has %q, want %q", got, want)
	}
}

// holding returns the keys of the objects whose stored or decoded bytes contain a text.
func (x *cleanSite) holding(text string) (keys []string) {
	for key, body := range x.Bucket.Dump() {
		found := bytes.Contains(body, []byte(text))
		footer, err := segment.ReadFooterSized(segment.TailBytes, func(n int64) ([]byte, int64, error) { return body[max(len(body)-int(n), 0):], int64(len(body)), nil })
		for i := 0; err == nil && i < len(footer.Chunks); i++ {
			c := &footer.Chunks[i]
			found = found || bytes.Contains(sitetest.Must(segment.DecodeChunk(c, body[c.Offset:c.End()]))(x.T), []byte(text))
		}
		if found {
			keys = append(keys, key)
		}
	}
	return keys
}

// update appends a random value for each of n keys, and returns them as pairs.
func (x *cleanSite) update(partition, n, size int, key func(i int) int, ack localtier.Ack) (pairs []string) {
	rows := make([]segment.Row, n)
	for i := range rows {
		r := topic.Record{Key: fmt.Append(nil, key(i)), Value: make([]byte, size)}
		for k := range r.Value {
			r.Value[k] = byte(rand.Uint32())
		}
		rows[i], pairs = segment.Row{Txn: r.Explicit(), Payload: r.Value}, append(pairs, pairOf(&r))
	}
	sitetest.Must(x.w.Log.Append(x.T.Context(), fmt.Sprint("topics/orders/", partition), rows, ack))(x.T)
	return pairs
}

// lastOfEachKey is what cleaning should leave.
func lastOfEachKey(pairs []string) (kept []string) {
	seen := map[string]bool{}
	for _, pair := range slices.Backward(pairs) {
		if key, _, _ := strings.Cut(pair, "="); !seen[key] {
			seen[key], kept = true, append(kept, pair)
		}
	}
	slices.Reverse(kept)
	return kept
}

func TestCleaningKeepsTheLastValues(t *testing.T) {
	for _, keyBytes := range []int64{1, 1000, 0} {
		inCleanSite(t, "min.cleanable.dirty.ratio=0", func(t *testing.T, x *cleanSite) {
			var all []string
			random := rand.New(rand.NewPCG(1, 2))
			x.cfg.Duties.CleanKeyBytes, x.cfg.Settle.StreamObjectMin = keyBytes, 2*keyBytes
			for _, change := range []func(){func() {}, func() { x.Reshard(2) }, func() { x.Rebuild(false) }, func() {}} {
				for range 3 {
					all = append(all, x.update(0, 40, 30, func(int) int { return random.IntN(100) }, localtier.AckShared)...)
					x.w.Write("native", localtier.AckShared, 2, 10)
				}
				x.w.Stop()
				change()
				did := x.audit().Duties["clean"].Outcomes
				if got, want := x.replay(), lastOfEachKey(all); !slices.Equal(got, want) {
					t.Fatalf("with %d bytes for keys: %d records, want %d", keyBytes, len(got), len(want))
				}
				if keyBytes == 1000 && (did["key passes"] < 3 || did["outputs"] > int(x.Newest().Epoch)) {
					t.Errorf("several passes should write one object per epoch: %v", did)
				}
			}
		})
	}
}

func TestCleaningWaitsForTheRatioAndTheLags(t *testing.T) {
	inCleanSite(t, "min.compaction.lag.ms=600000 max.compaction.lag.ms=3600000 min.cleanable.dirty.ratio=0.9", func(_ *testing.T, x *cleanSite) {
		x.w.publishPairs("a=1", "a=2", "b=1")
		x.idle(2, 9*time.Minute)
		x.wantPairs("a=1 a=2 b=1")
		x.w.publishPairs("b=2")
		x.idle(1, time.Minute)
		x.wantPairs("a=2 b=1 b=2")
		x.idle(2, 20*time.Minute)
		x.wantPairs("a=2 b=1 b=2")
		x.idle(1, 20*time.Minute)
		x.wantPairs("a=2 b=2")
	})
}

func TestTombstonedValuesLeaveTheBucket(t *testing.T) {
	const maxAge = 20 * time.Minute
	for name, c := range map[string]struct {
		config  string
		lag     time.Duration
		prepare func(*cleanSite)
	}{
		"shared pack":      {"max.compaction.lag.ms=300000", 5 * time.Minute, func(*cleanSite) {}},
		"no maximum lag":   {"", maxAge, func(*cleanSite) {}},
		"young slots":      {"max.compaction.lag.ms=1", 0, func(x *cleanSite) { x.cfg.Settle.SettleAge = 1000 * time.Hour }},
		"stalled consumer": {"max.compaction.lag.ms=1", 0, func(x *cleanSite) { x.Must(sitetest.ErrOf(x.w.Log.CreateConsumer(x.T.Context(), 0, "stalled", 0))) }},
		"settling off": {"", maxAge, func(x *cleanSite) {
			x.w.Stop()
			x.Must((&node.Reshard{Node: x.Node(nil), Drain: time.Second}).Run(x.T.Context(), node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
				top.Settle = false
				return top, nil
			}}))
			x.w = x.start()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inCleanSite(t, "min.cleanable.dirty.ratio=0.99 "+c.config, func(t *testing.T, x *cleanSite) {
				x.cfg.Duties.GCMaxAge = maxAge
				c.prepare(x)
				x.w.Write("native", localtier.AckLocal, 10, 1000)
				x.w.publishPairs("a=secret", "b=public")
				x.audit()
				tombstone := segment.Row{Time: time.Now().AddDate(100, 0, 0).UnixNano(), Txn: (&topic.Record{Key: []byte("a")}).Explicit()}
				sitetest.Must(x.w.Log.Append(t.Context(), orders0Stream, []segment.Row{tombstone}, localtier.AckShared))(t)
				x.audit()
				x.idle(int((c.lag+maxAge)/time.Minute)+3, time.Minute)
				if keys := x.holding("secret"); len(keys) > 0 || len(x.holding("public")) == 0 {
					t.Errorf("the old value is in %v, and the live one in %v", keys, x.holding("public"))
				}
				x.idle(3, 25*time.Hour)
				x.wantPairs("b=public a") // the last row stays
			})
		})
	}
}

func TestTombstoneOutlivesEveryOlderCopy(t *testing.T) {
	withoutDeletes := []string{"settle", "clean", "trim-check"}
	for name, hold := range map[string]func(x *cleanSite, pack string, body []byte){
		"retention counts from the slots' deletion": func(x *cleanSite, _ string, _ []byte) {
			x.idle(6, time.Hour, "clean", "gc", "reap-check")
			x.idle(5, time.Minute)
		},
		"a job could still publish": func(x *cleanSite, _ string, _ []byte) { x.idle(11, 5*time.Minute) },
		"a shared pack":             func(x *cleanSite, _ string, _ []byte) { x.idle(6, time.Hour, withoutDeletes...) },
		"a rebuild": func(x *cleanSite, _ string, _ []byte) {
			x.idle(6, time.Hour, withoutDeletes...)
			x.Rebuild(false)
			x.audit()
		},
		"an untracked copy": func(x *cleanSite, pack string, body []byte) {
			sitetest.Must(x.Reads.PutOnce(x.T.Context(), pack+"~00000099", body, nil))(x.T)
			x.idle(10, time.Hour)
			x.cfg.Duties.Sweep = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCleanSite(t, "max.compaction.lag.ms=1 delete.retention.ms=600000", func(t *testing.T, x *cleanSite) {
				x.w.Write("native", localtier.AckLocal, 10, 1000)
				x.w.publishPairs("a=secret")
				x.audit()
				pack := slices.Min(x.holding("secret"))
				x.w.publishPairs("a", "b=1")
				x.audit()
				hold(x, pack, x.Bucket.Dump()[pack])
				x.wantPairs("a b=1")
				x.idle(10, time.Hour)
				x.wantPairs("b=1")
				x.w.Stop()
				x.Rebuild(false)
				if x.wantPairs("b=1"); len(x.holding("secret")) > 0 {
					t.Errorf("the old value is in %v", x.holding("secret"))
				}
			})
		})
	}
}

func TestCleaningAroundALostObject(t *testing.T) {
	inCleanSite(t, "max.compaction.lag.ms=1 delete.retention.ms=1", func(t *testing.T, x *cleanSite) {
		x.w.publishPairs("gone=lost-value")
		x.audit()
		pack := slices.Min(x.holding("lost-value"))
		x.w.publishPairs("gone", "b=replaced", "b=2")
		sitetest.Must(x.Bucket.Delete(t.Context(), []string{pack}))(t)
		for range 2 {
			if sum, err := x.tryAudit(); err == nil || sum.Cleaning.Due != 1 || sum.Lost != 1 {
				t.Fatalf("%+v, %v", sum.Cleaning, err)
			}
			time.Sleep(time.Minute)
		}
		if got := sitetest.Must(cleaned.Sum(t.Context(), x.Cat, time.Now()))(t); got.BehindSeconds < 120 {
			t.Errorf("%+v", got)
		}
		sitetest.Must(x.Cat.AcceptLoss(t.Context(), pack, orders0Stream))(t)
		if x.idle(8, time.Hour); len(x.holding("replaced")) > 0 || len(x.holding("gone")) == 0 || x.audit().Cleaning.Due > 0 {
			t.Errorf("the old value is in %v, and the tombstone in %v", x.holding("replaced"), x.holding("gone"))
		}
	})
}

// before runs a function once, before an auditor's first such call.
func (x *cleanSite) before(verb string, run func()) {
	x.around = func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if v.Name == verb && x.around != nil {
			x.around = nil
			run()
		}
		return do(ctx)
	}
}

func TestCleaningRaces(t *testing.T) {
	for name, c := range map[string]struct {
		before, want string
		change       func(*cleanSite)
	}{
		"policy changed back": {"Announce", "a=1 b=1 a=2", func(x *cleanSite) { x.Must(setConfig(x.T, x.w.Session, cleanupConfig, "delete")) }},
		"topic created again": {"FindStreams", "c=1 c=2", func(x *cleanSite) {
			x.Must(x.w.DeleteTopic(x.T.Context(), "orders"))
			x.w.create("orders", 1)
			x.w.publishPairs("c=1", "c=2")
			x.audit("settle")
		}},
		"trim": {"CommitRewrite", "a=2", func(x *cleanSite) { sitetest.Must(x.w.DeleteRecords(x.T.Context(), orders0, 2))(x.T) }},
		"gc": {"CommitRewrite", "b=1 a=2", func(x *cleanSite) {
			x.Must(x.Cat.Arm(x.T.Context(), catalog.DutyGC, x.firstObject(), segment.ClassStandard, 0))
			x.audit("gc")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inCleanSite(t, "cleanup.policy=compact,delete", func(t *testing.T, x *cleanSite) {
				x.w.publishPairs("a=1", "b=1", "a=2")
				x.audit("settle")
				x.before(c.before, func() { c.change(x) })
				if sum := x.audit("clean"); sum.Duties["clean"].Kept["raced"] != 1 {
					t.Errorf("no race: %+v", sum.Duties["clean"])
				}
				x.wantPairs(c.want)
			})
		})
	}
}

func (x *cleanSite) firstObject() string {
	return sitetest.Must(x.Cat.Plan(x.T.Context(), catalog.PlanRequest{Stream: orders0Stream}))(x.T).Refs[0].Key
}

func TestStalledJobPublishesNoUncleanedCopy(t *testing.T) {
	inCleanSite(t, "delete.retention.ms=1", func(t *testing.T, x *cleanSite) {
		x.w.publishPairs("a=secret", "a", "b=1")
		x.audit("settle")
		x.Must(x.Cat.Arm(t.Context(), catalog.DutyGC, x.firstObject(), segment.ClassStandard, 0))
		x.before("Announce", func() { x.idle(8, 20*time.Minute, "clean", "trim-check", "reap-check") })
		x.audit("gc")
		if x.wantPairs("b=1"); len(x.holding("secret")) > 0 {
			t.Errorf("the old value is in %v", x.holding("secret"))
		}
	})
}

func TestTrimDuringTheScansCostsNoRetry(t *testing.T) {
	inCleanSite(t, "cleanup.policy=compact,delete", func(t *testing.T, x *cleanSite) {
		x.w.publishPairs("b=1", "a=1", "a=2")
		x.audit("settle")
		x.before("LeaseDuty", func() { sitetest.Must(x.w.DeleteRecords(t.Context(), orders0, 1))(t) })
		if did := x.audit("clean").Duties["clean"]; len(did.Kept) > 0 {
			t.Errorf("%+v", did)
		}
		x.wantPairs("a=2")
	})
}

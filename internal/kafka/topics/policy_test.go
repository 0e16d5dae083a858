package topics

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// appendPair appends KEY=VALUE, a tombstone for KEY, or a row without a key for "".
func (w *topicWriter) appendPair(pair string, o localtier.AppendOptions) error {
	var r topic.Record
	if key, value, set := strings.Cut(pair, "="); set {
		r.Key, r.Value = []byte(key), []byte(value)
	} else if key != "" {
		r.Key = []byte(key)
	}
	return sitetest.ErrOf(w.Log.AppendWith(w.x.Counted(), orders0Stream, []segment.Row{{Txn: r.Explicit(), Payload: r.Value}}, o))
}

func (w *topicWriter) publishPairs(pairs ...string) {
	for _, pair := range pairs {
		w.x.Must(w.appendPair(pair, localtier.AppendOptions{Ack: localtier.AckShared}))
	}
}

func TestNothingExpiresACompactedTopic(t *testing.T) {
	effort.Long(t)
	for name, limit := range map[string]func(*topicSite, *Session) error{
		"retention.ms":    func(x *topicSite, s *Session) error { return setConfig(x.T, s, retentionConfig, "1") },
		"retention.bytes": func(x *topicSite, s *Session) error { return setConfig(x.T, s, retentionBytesConfig, "1") },
		"a prefix rule": func(x *topicSite, s *Session) error {
			return s.broker.Parts().Streams.ChangeRule(x.T.Context(), streamops.RuleChange{Prefix: "topics/orders", Age: time.Second})
		},
		"shard retention": func(x *topicSite, _ *Session) error {
			return (&node.Reshard{Node: x.Node(nil), Drain: time.Second}).Run(x.T.Context(), node.Change{Retention: func(catalog.Retention) (catalog.Retention, error) {
				return catalog.Retention{Mode: catalog.RetentionInterest, Age: time.Second, SegmentBytes: 1, MinSegments: 1}, nil
			}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				ctx, w := t.Context(), x.start()
				w.create("orders", 1)
				x.Must(setConfig(t, w.Session, cleanupConfig, "compact"))
				w.Stop()
				x.Must(limit(x, x.command()))
				for i, change := range []func(){func() { x.Reshard(2) }, func() { x.Rebuild(false) }, func() {}} {
					w = x.start()
					w.publishPairs("abc"[i:]+"=1", "def"[i:]+"=1")
					x.Audit()
					w.wantRange(0, int64(2*i+2))
					w.Stop()
					change()
				}
				w = x.start()
				x.Want(sitetest.ErrOf(w.DeleteRecords(ctx, orders0, 1)), ErrCompacted)
				x.Must(setConfig(t, w.Session, cleanupConfig, "delete, compact"))
				if x.Audit(); sitetest.Must(w.DeleteRecords(ctx, orders0, 0))(t) == 0 {
					t.Error("nothing expired with compact,delete")
				}
			})
		})
	}
}

func TestNoRuleOverridesACompactedTopic(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.create("orders", 1)
		streams, onPartition := w.broker.Parts().Streams, streamops.RuleChange{Prefix: orders0Stream, Age: time.Hour}
		x.Must(streams.ChangeRule(ctx, onPartition))
		x.Want(setConfig(t, w.Session, cleanupConfig, "compact"), ErrTopicConfig)
		x.Must(streams.ChangeRule(ctx, streamops.RuleChange{Prefix: orders0Stream, Age: streamops.Forever}))
		x.Must(setConfig(t, w.Session, cleanupConfig, "compact"))
		x.Must(streams.ChangeRule(ctx, streamops.RuleChange{Prefix: orders0Stream, Remove: true}))
		for _, c := range []streamops.RuleChange{onPartition, {Prefix: "topics/orders/", Age: time.Hour}, {Prefix: "topics/orders/", Remove: true}} {
			x.Want(streams.ChangeRule(ctx, c), streamops.ErrInvalid)
			x.Want(sitetest.ErrOf(streams.PreviewRule(ctx, c)), streamops.ErrInvalid)
		}

		// The journal has the topic, but older rules.
		x.Must(journal.Batch(ctx, func(ctx context.Context) error {
			older := catalog.StateChange{Key: catalog.PrefixRulesKey, Value: []byte(`{"":1,"topics/orders/0":1}`), Expect: catalog.AnyVersion}
			return sitetest.ErrOf(w.broker.State().UpdateState(ctx, older))
		}))
		w.Stop()
		x.Rebuild(false)
		w = x.start()
		if rules := sitetest.Must(w.caller.Rules(ctx))(t); rules["topics/orders/"] != streamops.Forever || rules[orders0Stream] != streamops.Forever {
			t.Errorf("the rules after a rebuild: %v", rules)
		}
		x.Must(w.DeleteTopic(ctx, "orders"))
	})
}

func TestCompactionNeedsAdmin(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.tokens = ordersTokens{}
		ctx, w, list := t.Context(), x.start(), new(topic.CompactedList)
		compacted := NewTopic{Name: "orders", Partitions: 1, Configs: overrides{cleanupConfig: "compact,delete", topic.MinLagConfig: "5", topic.MaxLagConfig: unlimited}}
		x.Want(sitetest.ErrOf(w.as(broker.Caller{Token: access.Append}).CreateTopic(ctx, compacted)), access.ErrForbidden)
		before := sitetest.Must(list.Load(ctx, w.broker.State()))(t)
		sitetest.Must(w.as(broker.Caller{Token: access.Admin}).CreateTopic(ctx, compacted))(t)
		want := topic.Cleaning{DeleteRetention: 24 * time.Hour, MinLag: 5 * time.Millisecond, MaxLag: topic.Never, DirtyRatio: 0.5, Expires: true}
		if after := sitetest.Must(list.Load(ctx, w.broker.State()))(t); len(before) != 0 || len(after) != 1 || after[0].Cleaning != want {
			t.Errorf("listed %+v, then %+v", before, after)
		}
	})
}

func TestCompactedTopicNeedsKeys(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w, local := t.Context(), x.start(), localtier.AppendOptions{Ack: localtier.AckLocal}
		w.create("orders", 1)
		x.Must(w.appendPair("", local))
		before := x.Queries.Load()
		if x.Must(w.appendPair("", local)); x.Queries.Load() != before {
			t.Error("a topic that is not compacted was looked up again")
		}
		x.Must(setConfig(t, x.command(), cleanupConfig, "compact"))
		time.Sleep(6 * time.Second)
		x.Want(w.appendPair("", local), topic.ErrNoKey)
		x.Must(w.appendPair("=empty key", local))
		x.Want(sitetest.ErrOf(w.Produce(ctx, Produce{Topic: "orders", Batch: topic.Batch{Records: []topic.Record{{Key: []byte{}}, {}}}})), topic.ErrNoKey)

		x.QueryDelay.Store(int64(time.Hour))
		x.Want(w.appendPair("", local), topic.ErrNoKey)
		x.QueryDelay.Store(0)
		x.Must(setConfig(t, x.command(), cleanupConfig, "delete"))
		time.Sleep(time.Minute)
		x.Must(w.appendPair("", local))
	})
}

func TestSalvageReplacesNoNewerValue(t *testing.T) {
	effort.Long(t)
	stopped := errors.New("stopped")
	for name, c := range map[string]struct {
		before   func(*topicWriter)
		midway   func(*topicWriter) error // before the second append
		outdated uint64                   // includes the row without a key
		want     string
	}{
		"nothing newer": {outdated: 1, want: "a=1 b=1 a="},
		"a newer value": {before: func(w *topicWriter) { w.publishPairs("a=2") }, outdated: 4, want: "a=2"},
		"a dropped tombstone": {outdated: 4, want: "c=1", before: func(w *topicWriter) {
			w.publishPairs("b", "c=1")
			for range 3 {
				w.x.Audit()
				time.Sleep(time.Hour)
			}
		}},
		"a racing producer": {outdated: 3, want: "a=1 b=2", midway: func(w *topicWriter) error {
			return w.appendPair("b=2", localtier.AppendOptions{Ack: localtier.AckLocal})
		}},
		"resumed at another owner": {midway: func(*topicWriter) error { return stopped }, outdated: 1, want: "a=1 b=1 a="},
	} {
		t.Run(name, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				ctx := t.Context()
				w, q := x.strandPairs("a=1", "b=1", "", "a")
				if c.before != nil {
					c.before(w)
				}
				wantUnorderedSalvageRefused(t, w.Log)
				sent := 0
				o := localtier.SalvageOptions{Catalog: x.Cat, Classes: x.Classes, Shards: 1, IncludeDeleted: c.before != nil}
				o.Flush = func(ctx context.Context, _ segment.Shard) error { return w.Log.Flush(ctx) }
				o.Send = func(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (localtier.Result, error) {
					if sent++; sent == 2 && c.midway != nil {
						if err := c.midway(w); err != nil {
							return localtier.Result{}, err
						}
					}
					return w.Log.AppendWith(ctx, stream, rows, o)
				}
				if _, err := localtier.SalvageWith(ctx, q, o); !errors.Is(err, stopped) {
					x.Must(err)
				}
				w.Stop()
				w = x.start()
				result := sitetest.Must(localtier.SalvageWith(ctx, q, o))(t)
				var got []string
				for _, r := range w.fetch(0).Records {
					got = append(got, string(r.Key)+"="+string(r.Value))
				}
				if strings.Join(got, " ") != c.want || result.Outdated[orders0Stream] != c.outdated {
					t.Errorf("the partition has %v after %+v", got, result)
				}
			})
		})
	}
}

// strandPairs quarantines rows of orders0, and then makes the topic compacted.
func (x *topicSite) strandPairs(pairs ...string) (*topicWriter, localtier.Quarantine) {
	w := x.start()
	w.create("orders", 1)
	return x.strandPairsOf(w, pairs...)
}

// strandPairsOf is strandPairs for a running writer that has the topic.
func (x *topicSite) strandPairsOf(w *topicWriter, pairs ...string) (*topicWriter, localtier.Quarantine) {
	for i, pair := range pairs {
		x.Must(w.appendPair(pair, localtier.AppendOptions{Ack: localtier.AckLocal, Producer: localtier.Producer{ID: "p", Sequence: uint64(i + 1)}}))
	}
	w.Kill()
	x.start().Stop()
	x.NextDir = w.Dir
	w = x.start()
	x.Must(setConfig(x.T, w.Session, cleanupConfig, "compact"))
	x.Must(setConfig(x.T, w.Session, topic.DeleteRetentionConfig, "0"))
	time.Sleep(time.Minute)
	return w, sitetest.Must(localtier.ListQuarantine(x.T.Context(), filepath.Join(w.Dir, node.WriterDir)))(x.T)[0]
}

// wantUnorderedSalvageRefused sends a salvaged row without the condition that keeps it in order.
func wantUnorderedSalvageRefused(t *testing.T, log *localtier.Writer) {
	t.Helper()
	producer := localtier.Producer{ID: "salvage/" + uuid.NewString(), Sequence: 1}
	_, err := log.AppendWith(t.Context(), orders0Stream, []segment.Row{{}}, localtier.AppendOptions{Producer: producer})
	if !errors.Is(err, localtier.ErrInvalid) || !strings.Contains(err.Error(), "SalvageWith") {
		t.Errorf("got %v, want a refusal that names SalvageWith", err)
	}
}

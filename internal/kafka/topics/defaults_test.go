package topics

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// setDefaults takes NAME=VALUE to set a default, and NAME to reset one.
func setDefaults(t *testing.T, s *Session, pairs ...string) error {
	var a Alteration
	for _, pair := range pairs {
		name, value, set := strings.Cut(pair, "=")
		c := ConfigChange{name, value, ResetConfig}
		if set {
			c.Op = SetConfig
		}
		a.Changes = append(a.Changes, c)
	}
	return s.AlterDefaults(t.Context(), a)
}

func TestDefaultsReachOtherWritersAndSurviveARebuild(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		old := func() error {
			return sitetest.ErrOf(w.Produce(ctx, Produce{Topic: "orders", Batch: topic.Batch{Records: []topic.Record{{}}}}))
		}
		sitetest.Must(w.CreateTopic(ctx, NewTopic{Name: "orders", Partitions: 1, Factor: 3}))(t)
		w.produce(1)
		open := sitetest.Must(w.openPartition(ctx, toProduce, orders0))(t)
		x.Must(setDefaults(t, x.command(), "log.message.timestamp.before.max.ms=1000"))
		time.Sleep(2 * topicsPoll)
		x.Want(old(), ErrTimestamp)
		if open.closed.Load() {
			t.Error("a new default closed the partition")
		}

		w.Kill()
		x.Rebuild(false)
		w = x.start()
		x.Want(old(), ErrTimestamp)
		if got := sitetest.Must(w.Topic(ctx, "orders"))(t).Factors.Of(0); got != 3 {
			t.Errorf("the replication factor is %d after a rebuild", got)
		}
		x.Must(setConfig(t, w.Session, timeBeforeConfig, unlimited))
		x.Must(old())
	})
}

func TestDefaultRetentionSparesOverrides(t *testing.T) {
	effort.Long(t)
	for limit, exemptions := range map[string][]string{
		"log.retention.ms=1":    {"retention.ms=-1", "cleanup.policy=compact"},
		"log.retention.bytes=1": {"retention.bytes=-1", "cleanup.policy=compact"},
	} {
		for _, exemption := range exemptions {
			t.Run(limit+" "+exemption, func(t *testing.T) {
				inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
					w := x.start()
					start := func() int64 {
						time.Sleep(2 * sizePoll)
						x.Audit()
						return sitetest.Must(x.command().Partitions(t.Context(), "orders", 0, 1))(t)[0].Start
					}
					w.create("orders", 1)
					name, value, _ := strings.Cut(exemption, "=")
					x.Must(setConfig(t, w.Session, name, value))
					x.Must(setDefaults(t, x.command(), limit))
					if w.publishPairs("a=1", "b=1"); start() != 0 {
						t.Fatal("the default overrode the topic's config")
					}
					x.Must(w.AlterTopic(t.Context(), "orders", map[string]*string{name: nil}, false))
					if w.publishPairs("c=1"); start() == 0 {
						t.Error("the default deleted nothing")
					}
				})
			})
		}
	}
}

func TestDefaultPolicyCleansAndExempts(t *testing.T) {
	inCleanSite(t, "cleanup.policy=delete retention.ms=1000", func(t *testing.T, x *cleanSite) {
		ctx := t.Context()
		x.Must(x.w.AlterTopic(ctx, "orders", map[string]*string{cleanupConfig: nil}, false))
		x.Must(setDefaults(t, x.w.Session, "log.cleanup.policy=compact", "log.retention.ms=2000"))
		x.w.create("later", 1)
		sitetest.Must(x.w.CreateTopic(ctx, NewTopic{Name: "plain", Partitions: 1, Configs: overrides{cleanupConfig: "delete"}}))(t)
		wantAges(t, x.w.Session, catalog.PrefixRules{"orders": streamops.Forever, "later": streamops.Forever, "plain": 2 * time.Second})
		x.Want(x.w.appendPair("", localtier.AppendOptions{}), topic.ErrNoKey)
		x.w.publishPairs("a=1", "b=1", "a=2")
		x.idle(2, time.Minute)
		x.wantPairs("b=1 a=2")

		x.Must(setDefaults(t, x.w.Session, "log.cleanup.policy"))
		wantAges(t, x.w.Session, catalog.PrefixRules{"orders": time.Second, "later": 2 * time.Second})
		wantConfigs(t, x.w.Session, overrides{retentionConfig: "1000"})
	})
}

func TestReplacingDefaultsKeepsAnOperatorsRule(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		x.Must(setDefaults(t, w.Session, "log.retention.ms=1000"))
		x.Must(w.caller.ChangeRule(ctx, streamops.RuleChange{Prefix: string(topic.DefaultPrefix), Age: streamops.Forever}))
		x.Must(setDefaults(t, w.Session, "message.max.bytes=5"))
		x.Must(w.AlterDefaults(ctx, Alteration{Replace: true}))
		wantAges(t, w.Session, catalog.PrefixRules{"orders": streamops.Forever})
	})
}

// wantAges takes the ages by topic.
func wantAges(t *testing.T, s *Session, want catalog.PrefixRules) {
	t.Helper()
	rules := sitetest.Must(s.broker.Parts().Streams.Rules(t.Context()))(t)
	for name, age := range want {
		if _, got := rules.Match(topic.DefaultPrefix.Stream(name, 0)); got != age {
			t.Errorf("topic %s keeps records for %v, want %v", name, got, age)
		}
	}
}

// interleave runs another process's request before each catalog call of a request in turn.
func interleave(t *testing.T, prepare, request, other, check func(*topicSite, *Session)) {
	for at, reached := 1, true; reached; at++ {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			x.start().Stop()
			second, calls, armed := x.command(), 0, false
			prepare(x, second)
			x.Cat = verbs.Around(x.Cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
				if !armed {
					return do(ctx)
				}
				if calls++; calls == at {
					armed = false
					other(x, second)
				}
				return do(ctx)
			})
			first := x.command()
			armed = true
			request(x, first)
			reached, armed = !armed, false
			if reached {
				check(x, second)
			}
		})
	}
}

func TestNewTopicIsExemptDespiteAConcurrentPolicy(t *testing.T) {
	expire := func(x *topicSite, s *Session) { x.Must(setDefaults(x.T, s, "log.retention.ms=1")) }
	compact := func(x *topicSite, s *Session) { x.Must(setDefaults(x.T, s, "log.cleanup.policy=compact")) }
	create := func(x *topicSite, s *Session) {
		sitetest.Must(s.CreateTopic(x.T.Context(), NewTopic{Name: "orders", Partitions: 1}))(x.T)
	}
	exempt := func(x *topicSite, s *Session) {
		wantAges(x.T, s, catalog.PrefixRules{"orders": streamops.Forever})
		if !sitetest.Must(s.Definition(x.T.Context(), "orders"))(x.T).WasCompacted {
			x.T.Error("the topic is not marked as compacted")
		}
	}
	interleave(t, expire, create, compact, exempt)
	interleave(t, expire, compact, create, exempt)
}

// No limit ever applies to the topic, but half of each state combined has one.
func TestListingNeverMixesTwoStates(t *testing.T) {
	create := func(x *topicSite, s *Session) {
		sitetest.Must(s.CreateTopic(x.T.Context(), NewTopic{Name: "orders", Partitions: 1}))(x.T)
	}
	lower := func(x *topicSite, s *Session) {
		x.Must(setConfig(x.T, s, retentionBytesConfig, "-1"))
		x.Must(setDefaults(x.T, s, "log.retention.bytes=1"))
	}
	raise := func(x *topicSite, s *Session) {
		x.Must(setDefaults(x.T, s, "log.retention.bytes"))
		x.Must(s.AlterTopics(x.T.Context(), Alteration{Name: "orders", Replace: true})[0].Err)
	}
	list := func(x *topicSite, s *Session) {
		if limit := sitetest.Must(s.Directory(x.T.Context()))(x.T).ByName["orders"].Configs.sizeLimit(); limit >= 0 {
			x.T.Errorf("the listing has a limit of %d", limit)
		}
	}
	interleave(t, create, list, lower, list)
	interleave(t, func(x *topicSite, s *Session) { create(x, s); lower(x, s) }, list, raise, list)
}

func TestRaisedDefaultCancelsPlannedCuts(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.create("orders", 1)
		w.publishPairs("a=1", "b=1")
		x.Must(setDefaults(t, w.Session, "log.retention.bytes=1000000"))
		sitetest.Must(w.Directory(ctx))(t)
		r := &sizeRetention{Service: w.Service}
		planned := r.limited(ctx)
		x.Must(setDefaults(t, x.command(), "log.retention.bytes"))
		x.Must(r.trim(ctx, []catalog.StreamCut{{Name: orders0Stream, Below: segment.Pos{Epoch: 1, Seq: 2}}}, planned))
		w.wantRange(0, 2)
	})
}

func TestDefaultsNeedRights(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.tokens = ordersTokens{}
		w := x.start()
		x.Want(setDefaults(t, w.as(broker.Caller{Token: access.Admin}), "log.retention.ms=1"), access.ErrLimited)
		w.create("orders", 1)
		if got := sitetest.Must(w.Reconfigure(t.Context(), "orders", map[string]*string{FactorSetting: new("3")}, 2))(t); got.Factors.Of(1) != 3 {
			t.Errorf("got the factors %v", got.Factors)
		}
	})
}

func FuzzDefaultValue(f *testing.F) {
	for _, spec := range configs {
		f.Add(spec.broker, spec.fallback, int8(SetConfig))
	}
	f.Add("log.retention.ms", " -5", int8(SetConfig))
	f.Fuzz(func(t *testing.T, name, value string, op int8) {
		d, _ := Alteration{Changes: []ConfigChange{{name, value, ConfigOp(op)}}}.applyToDefaults(topic.Defaults{})
		for config, stored := range d.Configs {
			if got, ok := configs[config].values.parse(stored); !ok || got != stored {
				t.Fatalf("%s=%q gives topics the invalid config %s=%q", name, value, config, stored)
			}
		}
	})
}

func TestDefaultLagsBlockNoTopic(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		x.Want(setDefaults(t, w.Session, "log.cleaner.min.compaction.lag.ms=100", "log.cleaner.max.compaction.lag.ms=10"), broker.ErrInvalid)
		w.create("orders", 1)
		x.Must(setConfig(t, w.Session, topic.MinLagConfig, "5000"))
		x.Must(setDefaults(t, w.Session, "log.cleaner.max.compaction.lag.ms=1000"))
		x.Must(setConfig(t, w.Session, retentionConfig, "60000"))
		x.Want(setConfig(t, w.Session, topic.MinLagConfig, "4000"), ErrTopicConfig)
	})
}

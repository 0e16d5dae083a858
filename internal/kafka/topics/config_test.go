package topics

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func FuzzConfigValue(f *testing.F) {
	for name, spec := range configs {
		if got, ok := spec.values.parse(spec.fallback); !ok || got != spec.fallback {
			f.Errorf("the default of %s reads back as %q, %v", name, got, ok)
		}
		f.Add(name, spec.fallback, int8(SetConfig))
	}
	f.Add("min.cleanable.dirty.ratio", " 1e-4f", int8(SetConfig))
	f.Add("leader.replication.throttled.replicas", "0:1 , 1:1,", int8(AppendConfig))
	f.Fuzz(func(t *testing.T, name, value string, op int8) {
		o, again := overrides{}, overrides{}
		o.change(ConfigChange{name, value, ConfigOp(op)})
		if stored, ok := o[name]; ok && (again.change(ConfigChange{Name: name, Value: stored}) != "" || again[name] != stored) {
			t.Fatalf("%s=%q is stored as %q, and then as %q", name, value, stored, again[name])
		}
	})
}

func setConfig(t *testing.T, s *Session, name, value string) error {
	return s.AlterTopic(t.Context(), "orders", map[string]*string{name: &value}, false)
}

func wantConfigs(t *testing.T, s *Session, want overrides) {
	t.Helper()
	got := overrides{}
	for _, c := range sitetest.Must(s.Topic(t.Context(), "orders"))(t).Configs {
		if !c.Default {
			got[c.Name] = c.Value
		}
	}
	if !maps.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestConfigsReadBackAsSet(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.start().Stop()
		ctx, s := t.Context(), x.command()
		released := catalog.StateChange{Key: topic.TopicKeys + "orders", Value: []byte(`{"id":"A","partitions":1,"max_message_bytes":99}`)}
		sitetest.Must(x.Cat.UpdateState(ctx, released))(t)
		want := overrides{retentionConfig: unlimited, cleanupConfig: "delete", retentionBytesConfig: "5", "message.format.version": "2.8-IV1"}
		for name, value := range want {
			x.Must(setConfig(t, s, name, value+" "))
		}
		x.Rebuild(false)
		s, want[maxMessageConfig] = x.command(), "99"
		wantConfigs(t, s, want)

		streams := s.broker.Parts().Streams
		x.Must(streams.ChangeRule(ctx, streamops.RuleChange{Prefix: "topics/orders/", Age: time.Second}))
		want[retentionConfig] = "1000"
		for _, step := range []struct {
			op     ConfigOp
			policy string
			age    time.Duration
		}{{SubtractConfig, "", streamops.Forever}, {AppendConfig, "delete", time.Second}} {
			x.Must(s.AlterTopics(ctx, Alteration{Name: "orders", Changes: []ConfigChange{{cleanupConfig, "delete", step.op}, {"unknown", "", ResetConfig}}})[0].Err)
			want[cleanupConfig] = step.policy
			if wantConfigs(t, s, want); sitetest.Must(streams.Rules(ctx))(t)["topics/orders/"] != step.age {
				t.Fatalf("policy %q needs a rule of %v", step.policy, step.age)
			}
		}
		x.Must(s.AlterTopics(ctx, Alteration{Name: "orders", Replace: true})[0].Err)
		wantConfigs(t, s, nil)
	})
}

func TestEventsNameOnlyChangedConfigs(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		sitetest.Must(w.CreateTopic(ctx, NewTopic{Name: "orders", Partitions: 1, Configs: map[string]string{retentionConfig: "1000"}}))(t)
		for _, age := range []*string{new("1000"), new("2000"), new("2000"), nil, nil} {
			x.Must(w.AlterTopic(ctx, "orders", map[string]*string{retentionConfig: age, cleanupConfig: nil}, false))
		}
		var got []string
		for _, e := range sitetest.Must(x.Cat.AuditRows(ctx, 0, 100))(t) {
			if e.Kind == "topic-change" {
				got = append(got, e.Detail)
			}
		}
		want := []string{"configs [retention.ms] changed, retention.ms=2000", "configs [retention.ms] changed, retention.ms=(default)"}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestConfigsAndSizesNeedRights(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.tokens = ordersTokens{}
		ctx, w := t.Context(), x.start()
		w.create("secret", 1)
		producer, all := w.as(broker.Caller{Token: access.Append}), func(Partition) bool { return true }
		x.Want(sitetest.ErrOf(producer.CreateTopic(ctx, NewTopic{Name: "orders", Partitions: 1, Configs: overrides{retentionBytesConfig: " 1"}})), access.ErrForbidden)
		sitetest.Must(producer.CreateTopic(ctx, NewTopic{Name: "orders", Partitions: 1, Configs: overrides{retentionBytesConfig: "-1"}}))(t)
		x.Want(sitetest.ErrOf(producer.Sizes(ctx, nil, all)), access.ErrForbidden)
		x.Want(sitetest.ErrOf(w.as(broker.Caller{}).Defaults(ctx)), access.ErrForbidden)
		if got := sitetest.Must(w.as(broker.Caller{Token: access.View}).Sizes(ctx, nil, all))(t); !slices.Equal(got, []PartitionSize{{orders0, 0}}) {
			t.Errorf("%+v", got)
		}
	})
}

func TestTopicsAreCreatedTogether(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.start().Stop()
		ctx, s := t.Context(), x.command()
		all := []NewTopic{{Name: "__consumer_offsets", Partitions: 1}}
		for i := range 300 {
			all = append(all, NewTopic{Name: fmt.Sprint("t", i), Partitions: 1, Configs: overrides{retentionConfig: "1000"}})
		}
		before := len(x.Bucket.Keys())
		results := s.CreateTopics(ctx, all)
		x.Want(results[0].Err, ErrTopicName)
		if written := len(x.Bucket.Keys()) - before; written > 2 {
			t.Errorf("%d objects were written", written)
		}
		x.Rebuild(false)
		if s = x.command(); len(sitetest.Must(s.Definitions(ctx))(t)) != 300 || len(sitetest.Must(s.caller.Rules(ctx))(t)) != 300 {
			t.Errorf("topics or rules are missing: %v", results[1].Err)
		}
	})
}

func TestCreationOnFirstUseCanBeOff(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		use := func(name string) error {
			return sitetest.Must(w.Metadata(ctx, MetadataQuery{Topics: []string{name}, Create: true}))(t).Topics[0].Err
		}
		x.Want(use("__transaction_state"), ErrNoTopic)
		released := Definition{ID: "A", Partitions: 1}.changes("__transaction_state", 0)
		sitetest.Must(x.Cat.UpdateState(ctx, append(released, w.announceChange())...))(t)
		x.Must(w.admits(Partition{Topic: "__transaction_state"}))
		x.Must(w.Enable(ctx, Options{Advertise: "a.invalid:1", NoAutoCreate: true}))
		x.Want(use("orders"), ErrNoTopic)
	})
}

func TestRetentionBySize(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		ctx, shard := t.Context(), segment.ShardOf(orders0Stream, 2)
		owner, other := x.start(shard), x.start(1-shard)
		owner.create("orders", 1)
		for range 6 {
			owner.Write(orders0Stream, localtier.AckShared, 2, 5000)
		}
		startsAt := func(want int64) {
			t.Helper()
			time.Sleep(2 * sizePoll)
			if got := sitetest.Must(x.command().Partitions(ctx, "orders", 0, 1))(t)[0]; got.Start != want || got.End != 12 {
				t.Fatalf("got %+v, want the start %d", got, want)
			}
		}
		sitetest.Must(x.Cat.UpdateState(ctx, catalog.StateChange{Key: catalog.PrefixRulesKey, Value: []byte(`{"~hold":0}`)}))(t)
		x.Must(setConfig(t, other.Session, retentionBytesConfig, "35000"))
		x.Must(setConfig(t, other.Session, retentionConfig, "-1")) // it must keep the hold
		startsAt(0)
		sitetest.Must(other.broker.Parts().Streams.ConfirmRules(ctx))(t)
		startsAt(4)
		if got := sitetest.Must(owner.Sizes(ctx, nil, func(Partition) bool { return true }))(t); got[0].Bytes/1000 != 40 {
			t.Errorf("%+v", got)
		}

		r := &sizeRetention{Service: owner.Service, measured: map[string]measurement{}}
		x.Must(r.step(ctx))
		if x.Must(r.step(x.Counted())); x.Queries.Load() != 1 {
			t.Errorf("%d queries for an unchanged partition", x.Queries.Load())
		}
		planned := r.limited(ctx)
		x.Must(setConfig(t, other.Session, retentionBytesConfig, "99000"))
		x.Must(r.trim(ctx, []catalog.StreamCut{{Name: orders0Stream, Below: r.measured[orders0Stream].last}}, planned))
		startsAt(4)

		owner.Kill()
		time.Sleep(localtier.DefaultLeaseTime)
		x.Must(setConfig(t, other.Session, retentionBytesConfig, "0"))
		startsAt(10)
	})
}

func TestTimestampLimits(t *testing.T) {
	t.Parallel()
	var records []topic.Record
	for _, ms := range []int64{989, 990, -1, 1020, 1021} {
		records = append(records, topic.Record{Time: ms * 1e6})
	}
	err := overrides{timeBeforeConfig: "10", timeDifferenceConfig: "20"}.checkRecords("t", records, time.UnixMilli(1000))
	if refused, ok := errors.AsType[*RecordError](err); !ok || !slices.Equal(refused.Records, []int32{0, 4}) {
		t.Errorf("%#v", err)
	}
}

func TestRecordsWithoutTimestampsAgeFromArrival(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.create("orders", 1)
		for range 2 {
			time.Sleep(time.Minute)
			pending := sitetest.Must(w.Produce(ctx, Produce{Topic: "orders", Batch: topic.Batch{AckAll: true, Records: []topic.Record{{Time: topic.NoTimestamp}}}}))(t)
			sitetest.Must(pending.Wait(ctx))(t)
		}
		_, _, err := w.broker.Parts().Streams.TrimBefore(ctx, orders0Stream, time.Now().Add(-30*time.Second))
		x.Must(err)
		x.Must(setConfig(t, w.Session, retentionConfig, "3600000"))
		x.Audit()
		w.wantRange(1, 2)
	})
}

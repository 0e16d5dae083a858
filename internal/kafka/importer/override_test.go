package importer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

func TestRedpandaValuesAreTranslatedAndAccepted(t *testing.T) {
	t.Parallel()
	to := target{startServer(t).cluster}
	for reported, want := range map[string]string{
		"compression.type=none":                "uncompressed",
		"cleanup.policy=none":                  "",
		"delete.retention.ms=-1":               unlimited,
		"delete.retention.ms=0":                "0",
		"segment.ms=-1":                        unlimited,
		"min.cleanable.dirty.ratio=-1":         "0.5",
		"retention.ms=-1000":                   "-1",
		"retention.bytes=18446744073709551615": "-1",
		"retention.bytes=5000000000":           "5000000000",
		"max.message.bytes=4294967295":         "2147483647",
		"segment.bytes=5000000000":             "2147483647",
	} {
		name, _, _ := strings.Cut(reported, "=")
		got := configsOf("+" + reported).value(name)
		if err := to.validateOne(t.Context(), "t", probeEdit(1, setting{name: name, value: got})); got != want || err != nil {
			t.Errorf("%s became %q, want %q; %v", reported, got, want, err)
		}
	}
}

func TestRedpandaDefaults(t *testing.T) {
	if got := configsOf("delete.retention.ms=-1").deleteRetention(); got < math.MaxInt64-time.Millisecond {
		t.Errorf("tombstones that stay forever are taken to stay for %v", got)
	}
	source := configsOf("")
	source.add(timeBeforeConfig, new(redpandaUnlimited), kmsg.ConfigSourceDefaultConfig)
	source.correctRetentionOrigin("redpanda.1f")
	if got := fmt.Sprint(configChanges(source, configsOf(timeBeforeConfig+"="+unlimited), nil)); got != "[retention.ms=-1]" {
		t.Errorf("got %s", got)
	}
}

func TestOverriddenChanges(t *testing.T) {
	for _, c := range []struct{ source, target, set, reset, want string }{
		{"+compression.type=odd", "", "compression.type=lz4", "", "compression.type=lz4"},
		{"+compression.type=odd", "", "", "compression.type", ""},
		{"retention.ms=7", "+retention.ms=7", "", "t:retention.ms", "retention.ms reset"},
		{"", "", "t:segment.ms=1 segment.ms=2 u:flush.ms=3", "", "segment.ms=1"},
		{"+cleanup.policy=odd retention.ms=7", "", "", "cleanup.policy", "retention.ms=7"},
		{"", "+min.cleanable.dirty.ratio=1.0", "min.cleanable.dirty.ratio=1", "", ""},
	} {
		wanted := must(ParseOverrides(strings.Fields(c.set), strings.Fields(c.reset))).apply("t", configsOf(c.source), nil)
		if got := fmt.Sprint(configChanges(wanted, configsOf(c.target), nil)); got != "["+c.want+"]" {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func FuzzOverrides(f *testing.F) {
	for _, set := range []string{"a=b", "t:a=1:2=3", "a=", "a", "=b", ":a=b", "t:=b"} {
		f.Add(set)
	}
	f.Fuzz(func(t *testing.T, set string) {
		o, err := ParseOverrides([]string{set}, nil)
		if err != nil {
			return
		}
		for scope, all := range o.byTopic {
			if got := strings.TrimPrefix(scope+":"+all[0].String(), ":"); got != set || all[0].name == "" {
				t.Errorf("%q became %q", set, got)
			}
		}
		key, _, _ := strings.Cut(set, "=")
		if _, err := ParseOverrides([]string{set}, []string{key}); err == nil {
			t.Errorf("%q can be both set and reset", key)
		}
	})
}

func TestOverridesReachTheTarget(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	m.from.create("a", "b")
	m.from.configure("b", kadm.AlterConfig{Name: "compression.type", Value: new("gzip")})
	o := m.options()
	o.Overrides = must(ParseOverrides([]string{"typo:segment.ms=5"}, nil))
	if err := Finish(ctx, o); !errors.Is(err, ErrUsage) {
		t.Errorf("got %v, want a usage error", err)
	}
	o.Overrides = must(ParseOverrides([]string{"compression.type=lz4"}, []string{"b:compression.type"}))
	check(Finish(ctx, o))
	if a, b := m.to.config("a", "compression.type"), m.to.config("b", "compression.type"); a.value != "lz4" || b.own {
		t.Errorf("got %+v and %+v", a, b)
	}
	o.Overrides = must(ParseOverrides(nil, []string{"retension.ms"}))
	if err := Finish(ctx, o); !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), "--reset retension.ms") {
		t.Errorf("a misspelled config: got %v, want a usage error", err)
	}
	o.Overrides = must(ParseOverrides(nil, []string{"retention.ms"})) // inherited
	check(Finish(ctx, o))
	m.want(Warning, "a", "topics alter")
}

func TestOmittedOverrideIsRefused(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	m.from.create("set", "reset", "plain")
	for _, name := range []string{"set", "reset", "plain"} {
		m.from.configure(name, kadm.AlterConfig{Name: "retention.ms", Value: new("86400000")})
	}
	o := m.options()
	o.Overrides = must(ParseOverrides([]string{"set:retention.ms=-1"}, []string{"reset:retention.ms"}))
	following, stop := context.WithCancel(ctx)
	defer stop()
	done := make(chan error, 1)
	go func() { done <- Follow(following, o) }()
	for _, name := range []string{"set", "reset", "plain"} {
		m.await(Copying, name, "copying")
	}
	stop()
	t.Log(<-done)

	if err := Finish(ctx, m.options("set", "reset")); err == nil {
		t.Error("a run without the overrides finished")
	}
	for _, name := range []string{"set", "reset"} {
		m.want(Failed, name, "--set "+name+":retention.ms=-1")
		m.to.wantPhase(importwire.Copying, name)
		if got := m.to.config(name, "retention.ms").value; got != "-1" {
			t.Errorf("%s has retention.ms=%s", name, got)
		}
	}

	o.Overrides = must(ParseOverrides([]string{"set:retention.ms=-1", "reset:retention.ms=86400000"}, nil))
	check(Finish(ctx, o))
	m.to.wantPhase(importwire.Finished, "set", "reset", "plain")
	if kept, taken := m.to.config("set", "retention.ms").value, m.to.config("reset", "retention.ms").value; kept != "-1" || taken != "86400000" {
		t.Errorf("retention.ms is %s and %s", kept, taken)
	}
}

func TestTheComparisonAllowsForBothPolicies(t *testing.T) {
	defaults := configsOf("delete.retention.ms=5")
	for _, c := range []struct {
		policy, set, reset string
		compacted, expires bool
		tombstoneMillis    int64
	}{
		{"delete", "", "", false, true, 9},
		{"delete", "cleanup.policy=compact", "", true, true, 9},
		{"compact", "cleanup.policy=delete", "", true, true, 9},
		{"compact", "delete.retention.ms=1", "", true, false, 1},
		{"compact", "delete.retention.ms=20", "", true, false, 9},
		{"compact", "", "delete.retention.ms", true, false, 5},
	} {
		var pair topicPair
		pair.source.configs = configsOf("delete.retention.ms=9 cleanup.policy=" + c.policy)
		pair.wanted = must(ParseOverrides(strings.Fields(c.set), strings.Fields(c.reset))).apply("t", pair.source.configs, defaults)
		got := pair.copySpec(defaults)
		if got.Compacted != c.compacted || got.Expires != c.expires || got.DeleteRetention.Milliseconds() != c.tombstoneMillis {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

package streamops

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func newTopicWorld(t *testing.T, rules ...RuleChange) *world {
	w := newIdleWorld(t)
	_, err := w.Catalog.UpdateState(w.ctx, catalog.StateChange{Key: topic.PrefixKey, Value: []byte(topic.DefaultPrefix)})
	w.ok(err)
	for _, rule := range rules {
		w.ok(w.ChangeRule(w.ctx, rule))
	}
	return w
}

func TestLengthening(t *testing.T) {
	type rules = []RuleChange
	age := func(prefix string, days int) RuleChange {
		return RuleChange{Prefix: prefix, Age: time.Duration(days) * day}
	}
	idle := func(prefix string, days int) RuleChange {
		return RuleChange{Prefix: prefix, Age: time.Duration(days) * day, Idle: true}
	}
	rm := func(prefix string) RuleChange { return RuleChange{Prefix: prefix, Remove: true} }
	byAge, bySize := catalog.Retention{Mode: catalog.RetentionInterest, Age: 7 * day}, catalog.Retention{Mode: catalog.RetentionInterest, Age: 7 * day, Bytes: 1}
	const idle2 = "2d after a stream's last append"
	for name, c := range map[string]struct {
		rules  rules
		shards catalog.Retention
		change RuleChange
		want   [3]string // from, to and topics
	}{
		"first rule":               {change: idle("a", 2)},
		"same age":                 {rules: rules{age("a", 2)}, change: age("a", 2)},
		"shorter age":              {rules: rules{age("a", 2)}, change: age("a", 1)},
		"longer age":               {rules: rules{age("a", 2)}, change: age("a", 3), want: [3]string{"2d", "3d"}},
		"idle for age":             {rules: rules{age("a", 9)}, change: idle("a", 2), want: [3]string{"9d", idle2}},
		"longer idle":              {rules: rules{idle("a", 1)}, change: idle("a", 2), want: [3]string{"1d after a stream's last append", idle2}},
		"age for idle":             {rules: rules{idle("a", 2)}, change: age("a", 2)},
		"longer age for idle":      {rules: rules{idle("a", 2)}, change: age("a", 3), want: [3]string{idle2, "3d"}},
		"shadows a shorter one":    {rules: rules{age("", 2)}, change: age("a", 3), want: [3]string{"2d", "3d"}},
		"shadows a longer one":     {rules: rules{age("", 4)}, change: age("a", 3)},
		"removal":                  {rules: rules{age("a", 2)}, change: rm("a"), want: [3]string{"2d", "forever"}},
		"removal of forever":       {rules: rules{{Prefix: "a", Age: Forever}}, change: rm("a")},
		"removal under a longer":   {rules: rules{age("", 4), age("a", 2)}, change: rm("a"), want: [3]string{"2d", "4d"}},
		"removal under a shorter":  {rules: rules{age("", 1), age("a", 2)}, change: rm("a")},
		"removal to the shards":    {rules: rules{age("a", 9)}, shards: byAge, change: rm("a"), want: [3]string{"9d", shardRetention}},
		"below the shards' age":    {shards: byAge, change: age("a", 2)},
		"above the shards' age":    {shards: byAge, change: age("a", 9), want: [3]string{shardRetention, "9d"}},
		"exempt from a size":       {shards: bySize, change: age("a", 2), want: [3]string{shardRetention, "2d"}},
		"topics inherit":           {rules: rules{age("", 2)}, change: age("", 3), want: [3]string{"2d", "3d", "3d"}},
		"topics have a rule":       {rules: rules{age("", 2), age("topics/", 1)}, change: age("", 3), want: [3]string{"2d", "3d"}},
		"topics fall to idle":      {rules: rules{idle("", 2), age("topics/", 9)}, change: rm("topics/"), want: [3]string{"9d", idle2, "forever"}},
		"topics leave the shards":  {shards: byAge, change: idle("", 2), want: [3]string{shardRetention, idle2, "forever"}},
		"topics leave an idle one": {rules: rules{idle("", 2)}, change: age("topics/", 9)},
	} {
		w := newTopicWorld(t, c.rules...)
		_, err := w.Catalog.SetRetention(w.ctx, 1, c.shards)
		w.ok(err)
		l, err := w.Lengthening(w.ctx, c.change)
		if got := [3]string{l.From, l.To, l.Topics}; err != nil || got != c.want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestIdleRuleDoesNotEndTheExpiryOfTopics(t *testing.T) {
	for _, prefix := range []string{"", "top"} {
		w := newTopicWorld(t, RuleChange{Age: 30 * day})
		change := RuleChange{Prefix: prefix, Age: day, Idle: true}
		if err := w.ChangeRule(w.ctx, change); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "topics/ --age 30d") {
			t.Errorf("an idle rule for %q: %v", prefix, err)
		}
		w.idleRule("wf/", day)
		w.rule(string(topic.DefaultPrefix), 30*day)
		w.ok(w.ChangeRule(w.ctx, change))
	}
}

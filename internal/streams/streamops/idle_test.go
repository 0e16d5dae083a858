package streamops

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// newIdleWorld has no writer.
func newIdleWorld(t *testing.T) *world {
	w := newWorld(t)
	w.AssumeNoWriters()
	return w
}

func (w *world) idleRule(prefix string, idle time.Duration) {
	w.T.Helper()
	w.ok(w.ChangeRule(w.ctx, RuleChange{Prefix: prefix, Age: idle, Idle: true}))
}

func (w *world) wantDeleted(stream string) {
	w.T.Helper()
	if s, err := w.Catalog.Stream(w.ctx, stream); err != nil || !s.Deleted {
		w.T.Errorf("stream %q is not deleted: %+v, %v", stream, s, err)
	}
}

func TestIdleRuleDeletesOnlyWholeStreams(t *testing.T) {
	w := newIdleWorld(t)
	w.rule("", 2*day)
	w.idleRule("wf/", 2*day)
	w.rule("wf/logs/", day)
	w.write("wf/done", "wf/running", "wf/logs/a", "other")
	w.expireAfter(day)
	w.write("wf/running", "wf/logs/a")
	w.Settle(1 << 20)
	w.expireAfter(day - time.Nanosecond)
	w.wantRows("wf/done", 1)
	w.wantRows("wf/logs/a", 6)
	w.expireAfter(time.Nanosecond)
	w.wantDeleted("wf/done")
	w.wantRows("wf/running", 2, 5)
	w.wantRows("other")
	w.NextEpoch()
	if due, err := w.PreviewRule(w.ctx, RuleChange{Prefix: "wf/", Age: time.Hour, Idle: true}); err != nil || due.Streams != 1 || due.Rows != 2 {
		t.Errorf("preview: %+v, %v; want the 2 rows of one stream", due, err)
	}
	w.expireAfter(day)
	w.wantDeleted("wf/running")
}

func TestIdleRuleHoldsTheShardsWatermark(t *testing.T) {
	rules := catalog.PrefixRules{"wf/": catalog.Rule{Age: day, Idle: true}.Stored(), "logs/": 2 * day}
	if got := rules.Longest(); got != Forever {
		t.Errorf("a watermark may pass rows after %v", got)
	}
}

func TestIdleRuleKeepsPartitions(t *testing.T) {
	w := newIdleWorld(t)
	_, err := w.Catalog.UpdateState(w.ctx, catalog.StateChange{Key: topic.PrefixKey, Value: []byte(topic.DefaultPrefix)})
	w.ok(err)
	partition := topic.DefaultPrefix.Stream("orders", 0)
	w.idleRule("", day)
	w.write(partition, "a")
	w.expireAfter(2 * day)
	w.wantRows(partition, 1)
	w.wantDeleted("a")
	if err := w.ChangeRule(w.ctx, RuleChange{Prefix: topic.DefaultPrefix.Streams("orders"), Age: day, Idle: true}); !errors.Is(err, ErrInvalid) {
		t.Errorf("a rule for a topic: %v", err)
	}
}

// changesRule is a holder whose delete comes after a change of the rules.
type changesRule struct {
	unowned
	change RuleChange
}

func (h changesRule) Holds(context.Context, *catalog.ChainRow) (bool, error) { return true, nil }

func (h changesRule) Delete(ctx context.Context, d *IdleDelete) error {
	return d.Run(ctx, func(ctx context.Context) error { return h.m.ChangeRule(ctx, h.change) })
}

func TestChangedRuleVoidsARequest(t *testing.T) {
	for _, change := range []RuleChange{{Prefix: "a", Remove: true}, {Prefix: "a", Age: 9 * day, Idle: true}, {Prefix: "a1", Age: Forever}} {
		w := newIdleWorld(t)
		w.withoutWriters = false
		w.idleRule("a", day)
		w.write("a1")
		w.expireAfter(2 * day)
		got, err := w.DeleteIdle(w.ctx, changesRule{unowned{m: w.Manager}, change})
		if rules, _ := w.Rules(w.ctx); err != nil || got.Streams != 0 || rules.RuleFor("a1") == (catalog.Rule{Prefix: "a", Age: day, Idle: true}) {
			t.Errorf("%+v: %+v, %v, with the rules %v", change, got, err, rules)
		}
		w.wantRows("a1", 1)
	}
}

func TestIdleExpiryCostFollowsWhatExpires(t *testing.T) {
	w := newIdleWorld(t)
	w.idleRule("a", 2*day)
	w.write(numbered("a", 2500)...)
	w.expireAfter(day)
	w.write(numbered("a", 500)...)
	waiting, most, between, rest, after := w.expireAfter(time.Hour), w.expireAfter(day), w.expireAfter(time.Hour), w.expireAfter(day), w.expireAfter(day)
	t.Logf("catalog operations: %d, %d for 2,000 streams, %d, %d for 500, then %d", waiting, most, between, rest, after)
	if max(waiting, between, after) > 9 || most > 42 || rest > 30 {
		t.Error("a pass costs too much")
	}
	for _, name := range numbered("a", 2500) {
		w.wantDeleted(name)
	}
}

func FuzzDecodeIdleRequest(f *testing.F) {
	f.Add([]byte(`{"rules_version":1,"idle":5,"streams":[{"id":1,"last":{"epoch":1,"seq":2}}]}`))
	f.Add([]byte(`{"idle":-5}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		if r, err := decodeIdleRequest(&catalog.StateRecord{Value: value}); err == nil && (r.Idle <= 0 || len(r.Streams) > batchSize) {
			t.Errorf("accepted %+v", r)
		}
	})
}

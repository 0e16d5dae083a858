package streamops

import (
	"context"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

const (
	datedStream = "topics/t/0"
	allowsAhead = `{"message.timestamp.after.max.ms":"9223372036854775807"}`
)

func (w *world) configureTopic(configs string) {
	_, err := w.state.UpdateState(w.ctx,
		catalog.StateChange{Key: topic.PrefixKey, Value: []byte("topics/"), Expect: catalog.AnyVersion},
		catalog.StateChange{Key: topic.TopicKeys + "t", Value: []byte(`{"id":"t","partitions":2,"configs":` + configs + "}"), Expect: catalog.AnyVersion})
	w.ok(err)
}

func (w *world) writeAhead(leads ...time.Duration) {
	for _, lead := range leads {
		w.Slot(tiertest.Write{Stream: datedStream, Rows: 1, Size: 16, Ahead: lead})
	}
}

func TestExpiryWaitsForAllowedTimestamps(t *testing.T) {
	for _, settled := range []bool{false, true} {
		w := newWorld(t)
		w.configureTopic(allowsAhead)
		w.rule("topics/", 7*day)
		w.writeAhead(-30*day, 0, 0, 30*day, 0)
		if settled {
			w.Settle(1 << 20)
		}
		w.NextEpoch()
		w.writeAhead(0)
		w.expireAfter(6 * day)
		w.wantRows(datedStream, 1, 2, 3, 4, 5, 1)
		w.expireAfter(2 * day)
		w.wantRows(datedStream, 4, 5, 1)

		w.classes = nil // waiting for the row needs no bucket
		w.expireAfter(28 * day)
		w.wantRows(datedStream, 4, 5, 1)
		w.classes = w.Classes
		w.expireAfter(2 * day)
		w.wantRows(datedStream)
	}
}

func TestDatedRowsExpireInsideARef(t *testing.T) {
	w := newWorld(t)
	w.configureTopic(allowsAhead)
	w.rule("topics/", 7*day)
	for range 3 {
		w.writeAhead(0)
		w.Clock.Advance(2 * day)
	}
	w.Settle(1 << 20)
	w.expireAfter(2 * day)
	w.wantRows(datedStream, 2, 3)
	w.expireAfter(2 * day)
	w.wantRows(datedStream, 3)
}

func TestResettingTheTimestampLimitExpiresKeptRows(t *testing.T) {
	w := newWorld(t)
	w.configureTopic(allowsAhead)
	w.rule("topics/", day)
	w.writeAhead(30 * day)
	w.expireAfter(2 * day)
	w.wantRows(datedStream, 1)
	w.configureTopic("{}")
	w.expireAfter(0)
	w.wantRows(datedStream)
}

func TestADefaultAllowsTimestampsAhead(t *testing.T) {
	w := newWorld(t)
	w.configureTopic("{}")
	_, err := w.state.UpdateState(w.ctx, catalog.StateChange{Key: topic.DefaultsKey, Value: []byte(`{"configs":` + allowsAhead + "}")})
	w.ok(err)
	w.rule("topics/", day)
	w.writeAhead(0, 30*day)
	w.expireAfter(2 * day)
	w.wantRows(datedStream, 2)
}

func TestOtherRulesDoNotStopARun(t *testing.T) {
	w := newWorld(t)
	w.write("a")
	w.rule("a", day)
	w.Clock.Advance(day)
	_, err := w.Expire(w.ctx, func(ctx context.Context) error { return w.ChangeRule(ctx, RuleChange{Prefix: "throwaway", Age: day}) })
	w.ok(err)
	w.wantRows("a")
}

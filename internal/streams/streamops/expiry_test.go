package streamops

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func TestLongestPrefixAndExactAge(t *testing.T) {
	w := newWorld(t)
	w.write("a", "a/year", "a/hold", "other")
	w.rule("a", 7*day)
	w.rule("a/y", 365*day)
	w.rule("a/hold", Forever)
	w.expireAfter(7*day - time.Nanosecond)
	w.wantRows("a", 1)
	w.expireAfter(time.Nanosecond)
	w.wantRows("a")
	w.wantRows("a/year", 2)
	w.expireAfter(358 * day)
	w.wantRows("a/year")
	w.wantRows("a/hold", 3)

	removal := RuleChange{Prefix: "a/hold", Remove: true}
	if got, err := w.PreviewRule(w.ctx, removal); err != nil || got.Streams != 1 || got.Rows != 1 {
		t.Errorf("preview: %+v, %v", got, err)
	}
	w.expireAfter(0)
	w.wantRows("a/hold", 3)
	w.ok(w.ChangeRule(w.ctx, removal))
	w.expireAfter(0)
	w.wantRows("a/hold")
	w.wantRows("other", 4)
	if err := w.ChangeRule(w.ctx, removal); !errors.Is(err, ErrNoRule) {
		t.Errorf("second removal: %v", err)
	}
}

// The first release deleted slots without recording their times. Such rows expire late, never early.
func TestExpiryAfterSlotsAreDeleted(t *testing.T) {
	for recorded, want := range map[bool][]segment.Seq{true: {3, 5, 7}, false: {1, 3, 5, 7}} {
		w := newWorld(t)
		for range 4 {
			w.write("a", "b")
			w.Clock.Advance(day)
		}
		w.Settle(1 << 20)
		if recorded {
			w.ok(w.RecordArrivals(w.ctx, w.Chain))
		}
		w.TrimSlots()
		w.rule("a", 4*day)
		w.expireAfter(0)
		w.wantRows("a", want...)
		w.expireAfter(2 * day)
		w.wantRows("a", 7)
		w.wantRows("b", 2, 4, 6, 8)
	}
}

func TestExpiryAcrossEpochs(t *testing.T) {
	w := newWorld(t)
	w.rule("", 2*day)
	w.write("idle", "a")
	w.expireAfter(day)
	w.NextEpoch()
	w.write("a")
	w.expireAfter(day)
	w.wantRows("idle")
	w.wantRows("a", 1)
	w.expireAfter(day)
	w.wantRows("a")
}

func TestRuleChangeStopsARun(t *testing.T) {
	w := newWorld(t)
	w.write("a")
	w.rule("a", day)
	w.Clock.Advance(day)
	_, err := w.Expire(w.ctx, func(ctx context.Context) error { return w.ChangeRule(ctx, RuleChange{Prefix: "a", Age: 2 * day}) })
	w.ok(err)
	w.wantRows("a", 1)
}

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("%s%05d", prefix, i))
	}
	return names
}

func TestExpiryCostFollowsWhatExpires(t *testing.T) {
	w := newWorld(t)
	w.rule("a", 2*day)
	w.write("a")
	w.expireAfter(day)
	w.write(numbered("a", 2500)...)
	idle, one, all, after := w.expireAfter(time.Hour), w.expireAfter(day), w.expireAfter(day), w.expireAfter(day)
	if idle > 6 || one > 15 || all > 23 || after > 6 {
		t.Errorf("catalog operations: %d idle, %d for one stream, %d for 2,500, then %d", idle, one, all, after)
	}
	for _, name := range numbered("a", 2500) {
		w.wantRows(name)
	}
}

func TestShardPolicyAppliesToStreamsWithoutARule(t *testing.T) {
	w := newWorld(t)
	policy := catalog.Retention{Mode: catalog.RetentionInterest, Age: day, SegmentBytes: 1}
	w.rule("long", 10*day)
	w.write("long", "plain")
	w.NextEpoch()
	w.write("long", "plain")
	w.write("floor")
	_, err := w.Catalog.SetRetention(w.ctx, 2, policy)
	w.ok(err)
	w.expireAfter(day)
	w.wantRows("plain", 2, 2) // epoch 1 keeps its rows, and they must expire first
	_, err = w.Catalog.SetRetention(w.ctx, 1, policy)
	w.ok(err)
	w.expireAfter(0)
	w.wantRows("plain")
	w.wantRows("long", 1, 1)
	w.wantRows("floor", 3)
}

func TestArrivalsAreSmallAndNeverEarly(t *testing.T) {
	const slots = 365 * 24 * 12
	start := time.Date(2026, 1, 1, 0, 0, 0, 1, time.UTC)
	sealed := func(i int) time.Time { return start.Add(time.Duration(i) * 5 * time.Minute) }
	var a arrivals
	for i := 1; i <= slots; i++ {
		if a.add(&catalog.SlotRow{ID: segment.ID(i), Next: segment.Seq(i + 1), Sealed: sealed(i)}, sealed(i)); i%100 == 0 {
			a.thin(sealed(i))
		}
	}
	for i := 1; i <= slots; i++ {
		late, age := a.timeOf(segment.Seq(i)).Sub(sealed(i)), sealed(slots).Sub(sealed(i))
		if late < 0 || late > max(age/100, time.Second) {
			t.Fatalf("row %d of age %v is late by %v", i, age, late)
		}
	}
	if n := len(a.encode()); n > 16<<10 {
		t.Errorf("a year takes %d bytes", n)
	}
}

func TestWrongSealTimes(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, wrong := range []time.Time{{}, time.Unix(0, 0), now.AddDate(50, 0, 0)} {
		var a arrivals
		a.add(&catalog.SlotRow{ID: 1, Next: 2, Sealed: wrong}, now)
		a.add(&catalog.SlotRow{ID: 2, Next: 3, Sealed: now.Add(-day)}, now)
		if !a.timeOf(1).Equal(now) || !a.timeOf(2).Equal(now) || !a.guessed {
			t.Errorf("seal time %v: %+v", wrong, a)
		}
	}
}

func FuzzArrivals(f *testing.F) {
	f.Add((&arrivals{nextSlot: 7, marks: []mark{{5, 1e12}, {9, 2e12}}}).encode())
	f.Add([]byte{1, 1, 0, 0x80})
	f.Fuzz(func(t *testing.T, b []byte) {
		if a, ok := decodeArrivals(b); ok {
			if again, _ := decodeArrivals(a.encode()); !reflect.DeepEqual(a, again) {
				t.Errorf("%+v became %+v", a, again)
			}
		}
	})
}

func TestShardPolicyKeepsRowsOfAConsumerCreatedDuringTheRun(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.rule("unrelated/", 10*day)
	for range 3 {
		w.write("s")
	}
	w.NextEpoch()
	_, err := w.Catalog.SetRetention(w.ctx, 1, catalog.Retention{Mode: catalog.RetentionInterest, Rows: 1, SegmentBytes: 1, MinSegments: 1})
	w.ok(err)
	setConsumer := func(ctx context.Context, exists bool) error {
		_, err := w.Catalog.SetClosedConsumer(ctx, segment.Chain{Epoch: 1}, "billing", exists)
		return err
	}
	_, err = w.Expire(w.ctx, func(ctx context.Context) error { return setConsumer(ctx, true) })
	w.ok(err)
	w.wantRows("s", 1, 2, 3)
	w.ok(setConsumer(w.ctx, false))
	w.expireAfter(0)
	w.wantRows("s", 3)
}

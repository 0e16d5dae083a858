package streamops

import (
	"math"
	"testing"

	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

func (w *world) writeStamped(timestamps ...int64) {
	for _, millis := range timestamps {
		w.Slot(tiertest.Write{Stream: datedStream, Rows: 1, Size: 16, Timestamp: millis})
	}
}

func TestDistantTimestampsExpireByArrival(t *testing.T) {
	for _, form := range []string{"slots", "compacted", "cleaned"} {
		t.Run(form, func(t *testing.T) {
			w := newWorld(t)
			w.configureTopic(allowsAhead)
			w.rule("topics/", 7*day)
			now := w.Clock.Now()
			w.writeStamped(now.UnixMicro(), math.MinInt64, now.UnixMilli(), math.MaxInt64, now.Add(30*day).UnixMilli(), now.UnixNano())
			if form != "slots" {
				w.Settle(1 << 20)
			}
			w.expireAfter(6 * day)
			w.wantRows(datedStream, 1, 2, 3, 4, 5, 6)
			if form == "cleaned" {
				w.Clean(tiertest.Cleaning{Streams: []string{datedStream}, ChunkBytes: 1 << 20, Dead: func(r *segment.Row) bool { return r.Seq <= 2 }})
			}
			w.expireAfter(2 * day)
			w.wantRows(datedStream, 5, 6)
			w.expireAfter(30 * day)
			w.wantRows(datedStream)
		})
	}
}

func TestExpiryWaitsForARealTimeAmongTheStandIns(t *testing.T) {
	w := newWorld(t)
	w.configureTopic(allowsAhead)
	w.rule("topics/", day)
	w.writeStamped(records.Millis(records.FirstStandIn) + 1)
	w.expireAfter(2 * day)
	w.wantRows(datedStream, 1)
}

func TestTrimByTimeDatesDistantTimestampsByTheirNeighbours(t *testing.T) {
	w := newWorld(t)
	w.configureTopic("{}")
	now := w.Clock.Now()
	old := now.Add(-30 * day)
	w.writeStamped(old.UnixMilli(), old.UnixNano(), old.UnixMilli(), now.UnixNano(), now.UnixMilli(), math.MaxInt64)
	_, _, err := w.TrimBefore(w.ctx, datedStream, now.Add(-day))
	w.ok(err)
	w.wantRows(datedStream, 4, 5, 6)

	w.Clock.Advance(2 * day)
	w.writeStamped(math.MaxInt64)
	_, _, err = w.TrimBefore(w.ctx, datedStream, now.Add(day))
	w.ok(err)
	w.wantRows(datedStream, 7)
}

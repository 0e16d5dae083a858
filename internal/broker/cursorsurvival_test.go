package broker_test

import (
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// wantConsumed pulls and acknowledges up to limit rows of stream "s", whose payloads are numbers.
func wantConsumed(x *sitetest.Site, s *broker.Session, cursor string, limit int, want ...int) {
	x.T.Helper()
	id := streamops.CursorID{Stream: "s", Name: cursor}
	var got []int
	var last broker.Position
	for row, err := range s.PullCursor(x.T.Context(), id, broker.Range{Limit: limit}, 0) {
		x.Must(err)
		got, last.Pos = append(got, int(row.Payload[0])), segment.Pos{Epoch: row.Epoch, Seq: row.Seq}
	}
	if !slices.Equal(got, want) {
		x.T.Fatalf("the cursor %s got the rows %v, want %v", cursor, got, want)
	}
	sitetest.Must(s.AckCursor(x.T.Context(), id, last))(x.T)
}

func TestRulesAndCursorsSurvive(t *testing.T) {
	const week = 7 * 24 * time.Hour
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		manager := func() *streamops.Manager { return streamops.New(x.Node(nil).Catalog, x.Classes, nil) }
		x.Must(manager().ChangeRule(t.Context(), streamops.RuleChange{Prefix: "s", Age: week}))
		var disk string
		for i, event := range []struct {
			name   string
			happen func()
		}{
			{"the first start", func() {}},
			{"a restart", func() { x.NextDir = disk }},
			{"a takeover", func() {}},
			{"a reshard", func() { x.Reshard(2) }},
			{"a rebuild", func() {
				x.Audit()
				x.Must(x.Node(nil).RepairJournal(t.Context())) // copies the cursors to the bucket
				x.Rebuild(false)
			}},
		} {
			t.Log("after", event.name)
			event.happen()
			w, b := startWriter(x, broker.Options{})
			s, rows := b.As(broker.Caller{}), []segment.Row{{Payload: []byte{byte(2 * i)}}, {Payload: []byte{byte(2*i + 1)}}}
			rows[0].Time, rows[1].Time = time.Now().UnixNano(), time.Now().UnixNano()
			sitetest.Must(w.Log.Append(t.Context(), "s", rows, localtier.AckLocal))(t)
			wantConsumed(x, s, "fast", 10, 2*i, 2*i+1)
			wantConsumed(x, s, "slow", 1, i)
			w.Stop()
			disk = w.Dir

			cursors, _, err := startReader(x, broker.Options{}).As(broker.Caller{}).Cursors(t.Context(), streamops.CursorQuery{Stream: "s"})
			x.Must(err)
			if len(cursors) != 2 || cursors[0].Lag != 0 || cursors[1].Lag != int64(i+1) {
				t.Errorf("got the cursors %+v, want the lags 0 and %d", cursors, i+1)
			}
			if rule := sitetest.Must(manager().Rules(t.Context()))(t).Rule("s"); rule.Age != week {
				t.Errorf("the rule is %+v", rule)
			}
		}
	})
}

package rebuild_test

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

func TestRulesArrivalsAndCursorsAreRestored(t *testing.T) {
	onSite(t, func(s *site) {
		const day = 24 * time.Hour
		ops := func() *streamops.Manager { return streamops.New(s.Catalog, s.Classes, s.reader()) }
		cursor := func(name string) streamops.CursorID { return streamops.CursorID{Stream: "a", Name: name} }
		start, first := time.Now(), s.slot("a")
		for _, name := range []string{"current", "lagging", "removed"} {
			must(ops().ResetCursor(s.ctx, cursor(name), segment.Pos{}))
		}
		must(ops().Ack(s.ctx, cursor("current"), first, segment.Token{}))
		for range 3 {
			s.drain()
			time.Sleep(day)
			s.slot("b", "a")
		}
		s.drain()
		s.ok(ops().ChangeRule(s.ctx, streamops.RuleChange{Prefix: "a", Age: 7 * day}))
		s.ok(ops().RemoveCursor(s.ctx, cursor("removed")))
		s.recovers()

		time.Sleep(time.Until(start.Add(7*day - time.Second)))
		s.compact()
		s.checkRows()
		time.Sleep(time.Minute)
		s.drain()
		s.want["a"] = s.want["a"][1:]
		s.recovers()

		opened, err := ops().OpenCursor(s.ctx, cursor("current"), nil)
		from := opened.From
		if err != nil || len(must(s.read("a", from))) != 3 {
			s.Errorf("the current cursor continues at %s: %v", from, err)
		}
		if _, err := ops().OpenCursor(s.ctx, cursor("lagging"), nil); !errors.Is(err, coldload.ErrTrimmed) {
			s.Errorf("the lagging cursor: %v", err)
		}
		if err := ops().RemoveCursor(s.ctx, cursor("removed")); !errors.Is(err, streamops.ErrNoCursor) {
			s.Errorf("the removed cursor: %v", err)
		}
	})
}

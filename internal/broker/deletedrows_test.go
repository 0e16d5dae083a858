package broker_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func streamsOf(batch [][]broker.Row) (streams []string) {
	for _, row := range slices.Concat(batch...) {
		streams = append(streams, row.Stream)
	}
	return streams
}

// removals each remove all rows of stream "wf/old", which end before a position.
var removals = map[string]func(x *sitetest.Site, owner *broker.Session, before segment.Pos){
	"delete": func(x *sitetest.Site, owner *broker.Session, _ segment.Pos) {
		sitetest.Must(owner.DeletePrefix(x.T.Context(), broker.PrefixDelete{Prefix: "wf/old"}))(x.T)
	},
	"trim": func(x *sitetest.Site, _ *broker.Session, before segment.Pos) {
		sitetest.Must(streamops.New(x.Cat, x.Classes, nil).Trimmer().TrimStream(x.T.Context(), "wf/old", before))(x.T)
	},
	"trim without a mark": func(x *sitetest.Site, _ *broker.Session, before segment.Pos) {
		sitetest.Must(x.Cat.TrimStream(x.T.Context(), "wf/old", before))(x.T)
	},
}

func TestNoServerDeliversQueuedRowsAfterTheirDelete(t *testing.T) {
	for name, remove := range removals {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				o := broker.Options{Stopping: t.Context().Done()}
				w, b := startWriter(x, o)
				command := sitetest.Must(broker.New(x.Node(nil), broker.RoleCommand, o))(t)
				x.Must(command.Refresh(t.Context()))
				owner, other := b.As(broker.Caller{}), command.As(broker.Caller{})
				id := streamops.PrefixCursorID{Prefix: "wf/", Name: "p"}
				pull := func(s *broker.Session) broker.PrefixBatch {
					return sitetest.Must(s.PullPrefix(t.Context(), id, broker.PrefixPull{Member: "m", Limit: 1, Wait: time.Second, SkipExpired: true}))(t)
				}
				w.Write("wf/old", localtier.AckShared, 5, 8)
				w.Write("wf/new", localtier.AckShared, 1, 8)
				x.Must(owner.AckPrefix(t.Context(), id, "m", pull(owner).Receipt.String()))

				remove(x, owner, at(7))
				pull(other) // it clears the cursor's mark
				if got := streamsOf(pull(owner).Rows); !slices.Equal(got, []string{"wf/new"}) {
					t.Fatalf("got rows of %q", got)
				}
			})
		})
	}
}

func TestSlowFollowerOfAPrefixGetsNoDeletedRows(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, b := startWriter(x, broker.Options{})
		owner := b.As(broker.Caller{})
		w.Write("wf/first", localtier.AckShared, 1, 8)
		var got []string
		x.Must(owner.FollowPrefix(t.Context(), broker.PrefixFollow{Prefix: "wf/", Follow: true, Limit: 2}, func(rows [][]broker.Row, _ string) error {
			if got = append(got, streamsOf(rows)...); len(rows) > 0 && len(got) == 1 {
				w.Write("wf/old", localtier.AckShared, 5, 8)
				w.Write("wf/new", localtier.AckShared, 1, 8)
				synctest.Wait()
				removals["delete"](x, owner, segment.Pos{})
				time.Sleep(chainread.TrimCheckEvery)
			}
			return nil
		}))
		if !slices.Equal(got, []string{"wf/first", "wf/new"}) {
			t.Fatalf("got rows of %q", got)
		}
	})
}

func TestCursorSurvivesADeleteUnlessItMissedRows(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, b := startWriter(x, broker.Options{})
		command := sitetest.Must(broker.New(x.Node(nil), broker.RoleCommand, broker.Options{}))(t)
		x.Must(command.Refresh(t.Context()))
		ctx, stop := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer stop()
		owner, one := b.As(broker.Caller{}), broker.Range{Limit: 1}
		caughtUp, lagging := streamops.CursorID{Stream: "wf/old", Name: "caught-up"}, streamops.CursorID{Stream: "wf/old", Name: "lagging"}
		w.Write("wf/old", localtier.AckShared, 2, 8)
		sitetest.Must(owner.ResetCursor(ctx, caughtUp, broker.Position{Pos: streamops.End}))(t)
		sitetest.Must(owner.ResetCursor(ctx, lagging, broker.Position{}))(t)
		pulls := map[string]func() (int, error){
			"waiting at the owner": ended(owner.PullCursor(ctx, caughtUp, one, time.Minute)),
			"waiting elsewhere":    ended(command.As(broker.Caller{}).PullCursor(ctx, caughtUp, one, time.Minute)),
		}

		removals["delete"](x, owner, segment.Pos{})
		time.Sleep(3 * time.Second)
		pulls["waiting since the delete"] = ended(owner.PullCursor(ctx, caughtUp, one, time.Minute))
		if n, err := ended(owner.PullCursor(ctx, caughtUp, one, 0))(); n != 0 || err != nil {
			t.Errorf("without a wait: %d rows and %v", n, err)
		}
		for _, wait := range []time.Duration{0, time.Minute} {
			_, err := ended(owner.PullCursor(ctx, lagging, one, wait))()
			x.Want(err, coldload.ErrDeleted)
		}
		w.Write("wf/old", localtier.AckShared, 1, 8)
		time.Sleep(3 * time.Second)
		for name, result := range pulls {
			if n, err := result(); n != 1 || err != nil {
				t.Errorf("%s: %d rows of the new stream, and %v", name, n, err)
			}
		}
	})
}

package httpapi

import (
	"errors"
	"net/http"
	"testing"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

func TestConsumerAckWithoutATokenAfterATakeover(t *testing.T) {
	t.Parallel()
	s, ctx, open := newSite(t, 1), t.Context(), segment.Chain{}
	c := clientOf(t, sdk.Config{}, s.serveWriter)
	pull := func() {
		t.Helper()
		_, err := countItems(c.Pull(ctx, open, "c", 0))
		s.must(err)
	}
	ack := func(name, position string, want error) {
		t.Helper()
		if _, err := c.Ack(ctx, open, name, position); !errors.Is(err, want) {
			t.Fatalf("ack %s: got %v, want %v", position, err, want)
		}
	}
	s.append("a", "published")
	pull()
	s.append("a", "lost", "lost")
	pull()
	s.takeover(false)
	s.append("a", "new", "new", "new")
	ack("c", "3", sdk.ErrForked)
	ack("c", "1.3", sdk.ErrForked)
	ack("c", "1", nil)
	pull()
	ack("c", "3", nil)
	_, err := c.CreateConsumer(ctx, open, "later", "")
	s.must(err)
	ack("later", "3", nil)
}

func TestAckWithoutATokenAfterACleanHandover(t *testing.T) {
	t.Parallel()
	s, ctx, open := newSite(t, 1), t.Context(), segment.Chain{}
	c := clientOf(t, sdk.Config{}, func(w http.ResponseWriter, r *http.Request) { s.withCursors().ServeHTTP(w, r) })
	s.append("a", "first")
	_, err := c.CreateConsumer(ctx, open, "c", "")
	s.must(err)
	_, err = c.ResetCursor(ctx, "a", "c", "start")
	s.must(err)
	ack := func(position string, want error) {
		t.Helper()
		_, err := c.Ack(ctx, open, "c", position)
		if cursorErr := c.AckCursor(ctx, "a", "c", position); !errors.Is(err, want) || !errors.Is(cursorErr, want) {
			t.Fatalf("ack %s: got %v and %v, want %v", position, err, cursorErr, want)
		}
	}
	for range 2 {
		s.must(s.writer.Close(ctx))
		s.open(false)
		s.append("a", "after a handover")
	}
	s.flush()
	s.append("a", "lost")
	s.takeover(false)
	s.append("a", "after a takeover")
	ack("1.4", sdk.ErrForked)
	ack("1.3", nil)
}

func TestConsumerIsClampedToTheOldestLiveRow(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, 1), t.Context()
	c := clientOf(t, sdk.Config{}, s.serveWriter)
	s.append("a", "1", "2", "3", "4")
	s.flush()
	create := func(name, after string, cursor segment.Seq, clamped bool) {
		t.Helper()
		if got, err := c.CreateConsumer(ctx, segment.Chain{}, name, after); err != nil || got.Cursor != cursor || got.Clamped != clamped {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
	_, err := s.cat.TrimStream(ctx, "a", segment.Pos{Epoch: 1, Seq: 3})
	s.must(err)
	create("below", "1", 2, true)
	create("adjacent", "2", 2, false)
	create("above", "3", 3, false)
	_, err = s.cat.DeleteStream(ctx, "a")
	s.must(err)
	create("none-left", "3", 4, true)
}

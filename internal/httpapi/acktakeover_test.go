package httpapi

import (
	"errors"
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

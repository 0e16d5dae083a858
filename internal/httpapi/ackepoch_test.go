package httpapi

import (
	"errors"
	"testing"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

func TestAckAcrossReshard(t *testing.T) {
	s, ctx, open := newSite(t, 1), t.Context(), segment.Chain{}
	c := clientOf(t, sdk.Config{}, s.serveWriter)
	old := s.append("a", "1", "2", "3")
	_, err := countItems(c.Pull(ctx, open, "c", 0))
	s.must(err)
	s.reshard(1)
	s.append("a", "1", "2", "3", "4")
	_, err = c.CreateConsumer(ctx, open, "c", "")
	s.must(err)
	ack := func(position string, want error, cursors ...segment.Seq) {
		t.Helper()
		if _, err := c.Ack(ctx, open, "c", position); !errors.Is(err, want) {
			t.Fatalf("ack %s: got %v, want %v", position, err, want)
		}
		for i, cursor := range cursors {
			if got, err := c.Consumer(ctx, segment.Chain{Epoch: segment.Epoch(i + 1)}, "c"); err != nil || got.Cursor != cursor {
				t.Fatalf("after ack %s, epoch %d: %+v, want cursor %d: %v", position, i+1, got, cursor, err)
			}
		}
	}
	ack("2", sdk.ErrInvalid, 0, 0)
	ack(old.Token(2).String(), nil, 2, 0)
	ack("2", sdk.ErrInvalid, 2, 0) // it may be a retry
	_, err = countItems(c.Pull(ctx, segment.Chain{Epoch: 2}, "c", 0))
	s.must(err)
	ack("2", nil, 2, 2)
	ack("3", sdk.ErrInvalid, 2, 2) // pending in both epochs
	ack("2.3", nil, 2, 3)
	ack("4", nil, 2, 4) // the old epoch has no such row
}

func TestPullFromClosedEpochHasTokens(t *testing.T) {
	s, ctx := newSite(t, 1), t.Context()
	c := clientOf(t, sdk.Config{}, s.serveWriter)
	_, err := c.CreateConsumer(ctx, segment.Chain{}, "c", "")
	s.must(err)
	s.append("a", "1")
	s.takeover(true)
	s.append("a", "2")
	s.reshard(1)
	closed := segment.Chain{Epoch: 1}
	for row, err := range c.Pull(ctx, closed, "c", 0) {
		s.must(err)
		_, err = segment.ParseToken(row.Position())
		s.must(err)
		_, err = c.Ack(ctx, segment.Chain{}, "c", row.Position())
		s.must(err)
	}
	if got, err := c.Consumer(ctx, closed, "c"); err != nil || got.Cursor != 2 {
		t.Errorf("%+v, want cursor 2: %v", got, err)
	}
}

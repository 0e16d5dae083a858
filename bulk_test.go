package strandline_test

import (
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
)

func TestBulkLoadThroughTheClient(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	to := db.Client().NewAppender("s", strandline.AppendOptions{Ack: client.AckShared})
	var want []string
	for i := range 20 {
		want = append(want, strconv.Itoa(i))
		acked, err := to.Send(ctx, []strandline.Record{{Payload: []byte(want[i])}})
		if noError(t, err); len(acked) > 0 {
			t.Fatalf("Send waited for %v", acked)
		}
	}
	if _, err := to.Append(ctx, []strandline.Record{{}}); !errors.Is(err, client.ErrConfig) {
		t.Errorf("Append before Wait: %v", err)
	}
	acked, err := to.Wait(ctx)
	noError(t, err)
	got, err := payloads(ctx, db, "s", strandline.ReadOptions{})
	if noError(t, err); len(acked) != len(want) || !slices.Equal(got, want) {
		t.Errorf("%d appends were acknowledged, and the stream has %q", len(acked), got)
	}
}

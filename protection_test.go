package strandline_test

import (
	"errors"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
)

func TestTrimOfAProtectedStream(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	_, err := db.AppendRows(ctx, "s", []strandline.Record{{Payload: []byte("a")}}, strandline.AppendOptions{})
	noError(t, err)
	noError(t, db.Client().SetProtection(ctx, "s", true))
	if err := db.Trim(ctx, "s", "2"); !errors.Is(err, client.ErrProtected) {
		t.Errorf("got %v, want ErrProtected", err)
	}
	noError(t, db.Client().SetProtection(ctx, "s", false))
	noError(t, db.Trim(ctx, "s", "2"))
}

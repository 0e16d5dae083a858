package strandline_test

import (
	"errors"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
)

func TestReadOnlyReadIsCompleteOrFails(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	db := open(t, strandline.Options{Dir: dir, Shards: 1})
	_, err := db.Append(ctx, "s", []byte("a"))
	noError(t, errors.Join(err, db.Flush(ctx)))
	_, err = db.Append(ctx, "s", []byte("local"))
	noError(t, err)
	reader := open(t, strandline.Options{Dir: dir, ReadOnly: true})
	check := func(stream string, o strandline.ReadOptions, want error) {
		t.Helper()
		var last error
		for _, err := range reader.Rows(ctx, stream, o) {
			last = err
		}
		if !errors.Is(last, want) {
			t.Errorf("%s, %+v: got %v, want %v", stream, o, last, want)
		}
	}
	check("s", strandline.ReadOptions{Published: true}, nil)
	check("s", strandline.ReadOptions{Limit: 1}, nil)
	check("s", strandline.ReadOptions{}, client.ErrIncomplete)
	check("s", strandline.ReadOptions{Limit: 2}, client.ErrIncomplete)
	check("s", strandline.ReadOptions{Tail: 1}, client.ErrIncomplete)
	check("new", strandline.ReadOptions{}, client.ErrIncomplete)
	var listed error
	for _, err := range reader.Client().Streams(ctx, "") {
		listed = err
	}
	if !errors.Is(listed, client.ErrIncomplete) {
		t.Errorf("the list ended with %v", listed)
	}
	noError(t, db.Flush(ctx))
	check("s", strandline.ReadOptions{}, nil)
}

package strandline_test

import (
	"errors"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
)

func TestReadOnlyOwnerReadIsCompleteOrFails(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	db := open(t, strandline.Options{Dir: dir, Shards: 1})
	_, err := db.Append(ctx, "s", []byte("a"))
	noError(t, errors.Join(err, db.Flush(ctx)))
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
	check("s", strandline.ReadOptions{}, nil)
	check("s", strandline.ReadOptions{Owner: true, Limit: 1}, nil)
	check("s", strandline.ReadOptions{Owner: true}, client.ErrIncomplete)
	check("s", strandline.ReadOptions{Owner: true, Tail: 1}, client.ErrIncomplete)
	check("new", strandline.ReadOptions{Owner: true}, client.ErrIncomplete)
	noError(t, db.Close())
	check("s", strandline.ReadOptions{Owner: true}, nil)
}

package strandline_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline"
)

func TestCopyTheEndOfATimeRange(t *testing.T) {
	db, err := strandline.Open(t.Context(), strandline.Options{Dir: t.TempDir(), Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	exact := strandline.AppendOptions{ExactTimes: true}
	_, failure := db.AppendRows(t.Context(), "a", []strandline.Record{{Time: 1}, {Txn: []byte("t"), Payload: []byte("p")}, {Time: 5}}, exact)
	for row, err := range db.Rows(t.Context(), "a", strandline.ReadOptions{Tail: 1, Until: time.Unix(0, 5)}) {
		_, appendErr := db.AppendRows(t.Context(), "b", []strandline.Record{row.Row}, exact)
		failure = errors.Join(failure, err, appendErr)
	}
	got := ""
	for row, err := range db.Rows(t.Context(), "b", strandline.ReadOptions{}) {
		got, failure = got+fmt.Sprintf("%d %s %s;", row.Time, row.Txn, row.Payload), errors.Join(failure, err)
	}
	if err := errors.Join(failure, db.Close()); err != nil || got != "0 t p;" {
		t.Errorf("copied %q, %v", got, err)
	}
}

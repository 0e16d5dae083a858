package strandline_test

import (
	"fmt"
	"iter"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
)

func TestPartitionKeepsNativeTransactionIDs(t *testing.T) {
	t.Parallel()
	const partition = "topics/t/0"
	ctx, dir := t.Context(), t.TempDir()
	db := open(t, strandline.Options{Dir: dir})
	n, err := node.Open(ctx, node.Config{Dir: dir}, node.ModeWrite)
	noError(t, err)
	_, err = topic.RecordPrefix(ctx, n.Catalog, "")
	noError(t, err)
	noError(t, n.Close())

	lookalike := (&topic.Record{Offset: 9, Key: []byte("k"), Value: []byte("v")}).Row()
	for _, stream := range []string{partition, "plain"} {
		_, err = db.AppendRows(ctx, stream, []strandline.Record{lookalike}, strandline.AppendOptions{})
		noError(t, err)
		_, err = db.Client().Append(ctx, stream, []strandline.Record{lookalike}, strandline.AppendOptions{})
		noError(t, err)
	}
	check := func(want string, rows iter.Seq2[strandline.Row, error]) {
		t.Helper()
		var offsets []int64
		for row, err := range rows {
			noError(t, err)
			r, _ := topic.FromExplicit(row.Row)
			if offsets = append(offsets, r.Offset); r.Key != nil || string(r.Txn) != string(lookalike.Txn) {
				t.Errorf("got %+v", r)
			}
		}
		if got := fmt.Sprint(offsets); got != want {
			t.Errorf("got the offsets %s, want %s", got, want)
		}
	}
	asCommand, err := strandline.CommandClient(db)
	noError(t, err)
	for _, o := range []strandline.ReadOptions{{}, {Follow: true, Limit: 2}} {
		check("[-1 -1]", db.Rows(ctx, partition, o))
		check("[-1 -1]", db.Client().Rows(ctx, partition, o))
		check("[0 1]", asCommand.Rows(ctx, partition, o))
		check("[-1 -1]", asCommand.Rows(ctx, "plain", o))
	}
}

package strandline_test

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline"
)

func TestConsumeAndCleanUp(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	_, err := db.AppendRows(ctx, "s", []strandline.Record{{Time: 1, Payload: []byte("a")}, {Payload: []byte("b")}}, strandline.AppendOptions{})
	noError(t, err)
	consume := func(want string, result, wantErr error) {
		t.Helper()
		got := ""
		err := db.Client().Consume(ctx, "s", strandline.ConsumeOptions{Name: "c"}, func(rows []strandline.Row) error {
			for _, row := range rows {
				got += string(row.Payload)
			}
			return result
		})
		if got != want || !errors.Is(err, wantErr) {
			t.Errorf("consumed %q (%v), want %q (%v)", got, err, want, wantErr)
		}
	}
	failure := errors.New("handler failed")
	consume("ab", failure, failure)
	if cursors, err := db.Client().Cursors(ctx, "s"); err != nil || len(cursors) != 1 || cursors[0].Lag != 2 {
		t.Errorf("cursors: %+v, %v", cursors, err)
	}
	consume("ab", nil, nil)
	consume("", nil, nil)
	_, err = db.Client().ResetCursor(ctx, "s", "c", "start")
	noError(t, err)
	_, err = db.Client().TrimBefore(ctx, "s", time.Unix(1, 0))
	noError(t, err)
	consume("", nil, strandline.ErrTrimmed)
	noError(t, db.Client().RemoveCursor(ctx, "s", "c"))
	consume("b", nil, nil)

	rule := strandline.RetentionRule{Age: "7d"}
	noError(t, db.Client().SetRetention(ctx, rule))
	rows := int64(0)
	for s, err := range db.Client().DescribeStreams(ctx, "") {
		noError(t, err)
		if rows += s.Details.Rows; s.Details.Retention == nil || *s.Details.Retention != rule || s.Details.LastWrite.IsZero() {
			t.Errorf("details: %+v", s.Details)
		}
	}
	_, err = db.Append(ctx, "s2", []byte("kept"))
	noError(t, err)
	_, err = db.Client().Delete(ctx, "s")
	noError(t, err)
	var live []string
	for s, err := range db.Client().ListStreams(ctx, strandline.ListOptions{Live: true}) {
		noError(t, err)
		live = append(live, s.Name)
	}
	if len(live) != 1 || live[0] != "s2" {
		t.Errorf("live streams: %v", live)
	}
	if n, err := db.Client().DeletePrefix(ctx, "s", strandline.DeleteOptions{}); rows != 1 || n.Streams != 1 || err != nil {
		t.Errorf("listed %d rows, deleted %d streams: %v", rows, n.Streams, err)
	}
}

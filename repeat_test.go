package strandline_test

import (
	"testing"

	"github.com/strandline/strandline"
)

func TestReportRepeat(t *testing.T) {
	t.Parallel()
	db, err := strandline.Open(t.Context(), strandline.Options{Dir: t.TempDir()})
	must(err)
	defer func() { must(db.Close()) }()
	for i, step := range []struct{ report, want bool }{{true, false}, {true, true}, {false, false}} {
		got, err := db.AppendRows(t.Context(), "s", []strandline.Record{{Payload: []byte("x")}}, strandline.AppendOptions{Key: "k", ReportRepeat: step.report})
		if err != nil || got.Last != 1 || got.Repeated != step.want {
			t.Errorf("append %d: %+v, %v", i+1, got, err)
		}
	}
}

package strandline_test

import (
	"errors"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/health"
)

func TestClientStatusAndExplain(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	db := open(t, strandline.Options{Dir: t.TempDir(), Shards: 2})
	_, err := db.Append(ctx, "s", []byte("a"))
	noError(t, errors.Join(err, db.Flush(ctx)))
	var report health.Report
	noError(t, db.Client().Status(ctx, &report))
	if report.Streams != 1 || len(report.Shards) != 2 || report.Problems == nil {
		t.Errorf("status: %+v", report.Status)
	}
	var row check.Explanation
	noError(t, db.Client().Explain(ctx, client.Question{Stream: "s", Pos: "last"}, &row))
	if row.Situation != check.IsLive {
		t.Errorf("explain: %+v", row)
	}
}

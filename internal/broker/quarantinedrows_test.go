package broker_test

import (
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestErasureReportsTheQuarantinedRowsOfItsSelection(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, b := startWriter(x, broker.Options{})
		w.Write("a/s", localtier.AckShared, 1, 8)
		w.Write("b/s", localtier.AckShared, 1, 8)
		wantUnchecked := func(q broker.Erase, want uint64) {
			t.Helper()
			q.DryRun, q.NewMatch = true, func() erasesearch.Match {
				return func(*segment.Row, bool) erasesearch.Verdict { return erasesearch.Verdict{} }
			}
			got, err := b.As(broker.Caller{}).Erase(t.Context(), q)
			if got.Unchecked != want {
				t.Errorf("%+v (%v), want %d unchecked rows", got, err, want)
			}
		}
		record := stranded.Quarantined{Holder: stranded.Holder{Epoch: 1}, Dir: "dir", Rows: 2, Streams: map[erasure.Tag]uint64{erasure.TagOf("a/s"): 2}}
		x.Must(record.Store(t.Context(), x.Cat))
		wantUnchecked(broker.Erase{Stream: "a/s"}, 2)
		wantUnchecked(broker.Erase{Prefix: new("a/")}, 2)
		wantUnchecked(broker.Erase{Stream: "b/s"}, 0)
		wantUnchecked(broker.Erase{Prefix: new("b/")}, 0)
		record.Streams[erasure.TagOf("only quarantined")] = 1
		x.Must(record.Store(t.Context(), x.Cat))
		wantUnchecked(broker.Erase{Prefix: new("b/")}, 1)
	})
}

package topics

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/sitetest"
)

func TestPartitionCountOmitsErasedRecords(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.produceKeyed(nil, "ann bob ann eve")
		x.Must(w.Log.Flush(t.Context()))
		stream := sitetest.Must(w.Partitions(t.Context(), "orders", 0, 1))(t)[0].Stream
		last := sitetest.Must(x.Cat.Stream(t.Context(), stream))(t).Last.Seq
		x.Erase(stream, last-3, last-1)
		for _, when := range []string{"before the rewrite", "after it"} {
			if p := sitetest.Must(w.Partitions(t.Context(), "orders", 0, 1))(t)[0]; p.Records != 2 || p.End != 4 {
				t.Errorf("%s: %+v, want 2 records and the end 4", when, p)
			}
			x.Audit()
		}
	})
}

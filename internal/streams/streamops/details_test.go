package streamops

import (
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

func TestHolesDoNotCountAsRows(t *testing.T) {
	for name, c := range map[string]struct {
		seqs, first segment.Seq
		want        int64
	}{
		"an undelete's gap":    {topic.LossGap + 7, 1, 7},
		"trimmed before a gap": {topic.LossGap + 7, 3, 5},
		"only a gap":           {topic.LossGap, 1, 0},
		"an import's hole":     {1_000_000, 1, 100},
		"a few cleaned rows":   {9, 1, 9},
	} {
		ref := &catalog.Ref{First: 1, Last: c.seqs, Rows: uint64(c.seqs), Raw: 100, Stored: 50, Codec: segment.CodecGapsZstd}
		var size Size
		size.add(ref, c.first, ref.Last)
		if size.Rows != c.want || !size.Estimated {
			t.Errorf("%s: got %+v, want an estimate of %d rows", name, size, c.want)
		}
		var lag chainLag
		lag.add(ref, c.first)
		if lag.rows > max(c.want, 1) {
			t.Errorf("%s: a prefix cursor lags by %d of %d rows", name, lag.rows, c.want)
		}
	}
}

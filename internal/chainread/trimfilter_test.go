package chainread

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// oneTrim is a catalog in which every stream has the same first live position.
type oneTrim struct {
	catalog.Catalog
	live segment.Pos
}

func (c *oneTrim) Stream(context.Context, string) (catalog.Stream, error) {
	return catalog.Stream{LiveFrom: c.live}, nil
}

func (c *oneTrim) FindStreams(ctx context.Context, names []string) ([]catalog.Stream, error) {
	return memory.Unbatched(c).FindStreams(ctx, names)
}

func TestStalledLocalReadHonoursTrim(t *testing.T) {
	rows := func(yield func(coldload.ShardRow, error) bool) {
		for seq := range segment.Seq(5) {
			if !yield(coldload.ShardRow{Stream: "s", Epoch: 1, Row: segment.Row{Seq: seq + 1}}, nil) {
				return
			}
		}
	}
	for _, strict := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cat := &oneTrim{Catalog: memory.New(memory.Options{})}
			f := TrimFilter{catalog: cat, erasures: erasure.None(), LiveAt: time.Now(), Strict: strict}
			var got []segment.Seq
			var end error
			for row, err := range f.Apply(t.Context(), rows) {
				got, end, cat.live = append(got, row.Seq), err, segment.Pos{Epoch: 1, Seq: 5}
				time.Sleep(TrimCheckEvery)
			}
			if len(got) != 2 || errors.Is(end, coldload.ErrTrimmed) != strict || !strict && got[1] != 5 {
				t.Errorf("strict %t: rows %v, %v", strict, got, end)
			}
		})
	}
}

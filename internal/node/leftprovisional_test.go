package node_test

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

func TestLeftShardsOmitsOnlyRowsWrittenUnderAMinimum(t *testing.T) {
	for localRows := range 2 {
		sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
			var dead atomic.Bool
			n, top, rows := x.Node(&dead), x.Newest(), []segment.Row{{Payload: []byte("row")}}
			n.Dir = t.TempDir()
			w := sitetest.Must(localtier.Open(t.Context(), localtier.Options{
				Dir: filepath.Join(n.Dir, node.WriterDir), Catalog: n.Catalog, Classes: n.Classes, Topology: top,
				Config: localtier.Config{MinFreeDisk: -1, WAL: wal.Config{Preallocate: wal.PreallocateOff, SegmentAge: time.Hour}},
				Cut: func(step localtier.Step) error {
					if step == localtier.StepBuilt {
						return context.Canceled // no row is published
					}
					return nil
				},
			}))(t)
			for range localRows {
				sitetest.Must(w.Append(t.Context(), "s", rows, localtier.AckLocal))(t)
			}
			x.Must(acklevel.SetMinimum(t.Context(), n.Catalog, acklevel.Shared))
			time.Sleep(time.Minute)
			dead.Store(true)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, _ = w.Append(ctx, "s", rows, localtier.AckShared) // stays on the disk
			<-ctx.Done()
			_ = w.Close(ctx) // reports the rows that it leaves behind
			dead.Store(false)
			for automatic, want := range map[bool]int{true: localRows, false: 1} {
				if left := sitetest.Must(node.LeftShards(t.Context(), n, top, nil, automatic))(t); len(left) != want {
					t.Errorf("%d local rows, automatic %t: %+v, want %d shards", localRows, automatic, left, want)
				}
			}
		})
	}
}

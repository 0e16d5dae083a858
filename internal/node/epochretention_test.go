package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// retainRows limits the shards of all epochs to some rows, and runs the auditor once.
func (h *epochHistory) retainRows(rows uint64) {
	h.T.Helper()
	limit := func(catalog.Retention) (catalog.Retention, error) {
		return catalog.Retention{Mode: catalog.RetentionInterest, Rows: rows, SegmentBytes: 1}, nil
	}
	h.Must((&node.Reshard{Node: h.Node(nil)}).Run(h.T.Context(), node.Change{Retention: limit}))
	h.auditOnce()
}

func (h *epochHistory) auditOnce() {
	h.T.Helper()
	a := sitetest.Must(h.Node(nil).NewAuditor(node.AuditorConfig{Once: true}))(h.T)
	sitetest.Must(a.Once(h.T.Context(), auditor.OnceOptions{InOrder: true}))(h.T)
}

func TestRetentionExpiresOldestEpochFirst(t *testing.T) {
	sitetest.Run(t, 2, func(t *testing.T, x *sitetest.Site) {
		h := newEpochHistory(x)
		// The shard counts would allow the two streams to share a shard, but they never do.
		busy, quiet := streamOf(12, 0), streamOf(12, 1)
		h.write(busy, busy, quiet)
		x.Reshard(3)
		h.write(busy, busy)
		x.Reshard(4)
		h.write(busy, busy, busy)
		h.retainRows(6)
		h.wantRows(busy, "2 3 4 5 6 7")
		h.retainRows(2)
		h.wantRows(busy, "6 7")
		h.wantRows(quiet, "1")
	})
}

func TestConsumerOfOlderEpochBlocksRetention(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		h, s := newEpochHistory(x), streamOf(2, 0)
		h.write(s, s)
		h.withWriter(func(w *localtier.Writer) { sitetest.Must(w.CreateConsumer(t.Context(), 0, "c", 0))(t) })
		x.Reshard(2)
		h.write(s, s, s)
		h.withWriter(func(w *localtier.Writer) { x.Must(w.RemoveConsumer(t.Context(), 0, "c")) })
		h.retainRows(1)
		h.wantRows(s, "1 2 3 4 5")

		h.withWriter(func(*localtier.Writer) {
			time.Sleep(time.Minute)
			if !strings.Contains(h.log.String(), "older_epoch=1") {
				t.Errorf("the owner did not report the older epoch:\n%s", h.log)
			}
			h.wantRows(s, "1 2 3 4 5")
			sitetest.Must(x.Cat.AckClosed(t.Context(), segment.Chain{Epoch: 1}, "c", 2))(t)
			h.auditOnce()
			time.Sleep(time.Minute)
			h.wantRows(s, "5")
		})
	})
}

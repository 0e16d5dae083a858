package topics

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Offsets 0 to 2 are published, and 3 and 4 are on the disk of a replaced writer.
func TestSalvageAppliesADeleteByOffset(t *testing.T) {
	const afterGap = 3 + topic.LossGap
	for name, c := range map[string]struct {
		gap                   bool
		trimmed, expiredFirst bool // before the newer records
		expired               bool // with them
		newer                 int
		before                int64
		salvaged              uint64
	}{
		"before the takeover":                  {newer: 3, before: 2, salvaged: 2},
		"up to the takeover":                   {newer: 3, before: 3, salvaged: 2},
		"trimmed, up to the takeover":          {trimmed: true, newer: 3, before: 3, salvaged: 2},
		"expired, up to the first live record": {expiredFirst: true, newer: 3, before: 3, salvaged: 2},
		"past the takeover":                    {newer: 3, before: 4},
		"expired, up to the takeover":          {expired: true, newer: 3, before: 3, salvaged: 2},
		"expired, past the takeover":           {expired: true, newer: 3, before: 4},
		"up to a gap":                          {gap: true, newer: 3, before: 3, salvaged: 2},
		"inside a gap":                         {gap: true, newer: 3, before: 5},
		"to the record after a gap":            {gap: true, newer: 3, before: afterGap},
		"to the end after a gap":               {gap: true, before: afterGap},
	} {
		for when, rebuilt := range map[string]bool{"at once": false, "after a rebuild": true} {
			t.Run(name+"/"+when, func(t *testing.T) {
				inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
					old := x.start()
					old.create("orders", 1)
					old.Write(orders0Stream, localtier.AckShared, 3, 10)
					for range 2 {
						old.appendLocal(orders0Stream)
					}
					if old.Kill(); c.gap {
						x.loseLastRows(1)
					}
					w := x.start()
					if c.trimmed {
						sitetest.Must(x.Cat.TrimStream(t.Context(), orders0Stream, sitetest.Must(x.Cat.Stream(t.Context(), orders0Stream))(t).Last.Next()))(t)
					}
					if c.expiredFirst {
						x.expireShard()
					}
					if c.newer > 0 {
						w.Write(orders0Stream, localtier.AckShared, c.newer, 10)
					}
					if c.expired {
						x.expireShard()
					}
					if start := sitetest.Must(w.DeleteRecords(t.Context(), orders0, c.before))(t); start < c.before && !c.gap {
						t.Errorf("the partition starts at %d", start)
					}
					if w.Stop(); rebuilt {
						x.Rebuild(false)
					}
					if got := x.previewSalvage(old); got.Rows != c.salvaged {
						t.Errorf("salvage returned %+v, want %d rows appended", got, c.salvaged)
					}
				})
			})
		}
	}
}

// expireShard applies the shard's retention to all published rows.
func (x *topicSite) expireShard() {
	ctx := x.T.Context()
	row := sitetest.Must(x.Cat.Chain(ctx, segment.Chain{Epoch: 1}))(x.T)
	sitetest.Must(x.Cat.RaiseWatermark(ctx, catalog.Watermark{Chain: row.Chain, Seq: row.NextSeq - 1, Segment: row.AbsorbedEnd - 1, Term: row.Term}))(x.T)
}

// previewSalvage restarts a replaced writer, and returns what a salvage of its disk would do.
func (x *topicSite) previewSalvage(replaced *topicWriter) localtier.SalvageResult {
	ctx := x.T.Context()
	x.NextDir = replaced.Dir
	x.start()
	time.Sleep(time.Minute)
	q := sitetest.Must(localtier.ListQuarantine(ctx, filepath.Join(replaced.Dir, node.WriterDir)))(x.T)[0]
	return sitetest.Must(localtier.SalvageWith(ctx, q, localtier.SalvageOptions{Catalog: x.Cat, Classes: x.Classes, Shards: 1, DryRun: true}))(x.T)
}

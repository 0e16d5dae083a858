package topics

import (
	"context"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/witness"
)

// The witness does not advance with mirrored rows, so a catalog that has lost some passes its check.
func TestRebuildFromAFailedOverCatalogReusesNoOffset(t *testing.T) {
	for _, failsOver := range []bool{false, true} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			x.EnableMirror()
			db, w := x.Cat.(*memory.Catalog), x.start()
			w.create("orders", 1)
			w.produce(2)
			standby := db.Snapshot()
			w.produce(3)
			w.Kill()
			end := int64(5)
			if failsOver {
				db.Restore(standby)
				end = 2 + topic.LossGap
			}
			x.Must(witness.New(db, x.Classes).Check(t.Context()))
			x.Cat = memory.New(memory.Options{})
			sitetest.Must(rebuild.Run(t.Context(), rebuild.Options{
				Classes: x.Classes, Now: time.Now, NewID: uuid.New, CanMirror: true, Previous: db,
				Create: func(context.Context) (catalog.Catalog, error) { return x.Cat, nil },
			}))(t)
			if got := x.start().fetch(0); got.End != end {
				t.Errorf("after a failover: %v; the end is %d (%v), want %d", failsOver, got.End, got.Err, end)
			}
		})
	}
}

package olddeletes

import (
	"context"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/shardenv"
)

type slowUpload struct {
	Shard
	takes time.Duration
}

func (s slowUpload) Flush(ctx context.Context) error { return wakeup.Sleep(ctx, s.takes) }

func TestTimeLimitOfAForcedDeletesSteps(t *testing.T) {
	for _, step := range []string{"upload", "record"} {
		t.Run(step, func(t *testing.T) {
			limittest.Limit{Usual: time.Minute}.Check(t, func(t *testing.T, c *limittest.Case) bool {
				cat := c.EmptyCatalog(t)
				var shard slowUpload
				if step == "upload" {
					shard.takes = c.Takes
				} else {
					c.Stall()
				}
				request := stranded.Forced{Key: statetable.RebuildForced + "test", State: stranded.Requested, Epoch: 1, Cut: &stranded.DeleteBound{}}
				d := New(&shardenv.Env{Chain: request.Chain(), Catalog: cat}, shard)
				err := d.serve(t.Context(), []stranded.Forced{request})
				_, missing := cat.GetState(t.Context(), request.Key)
				if (err == nil) != (missing == nil) {
					t.Errorf("the attempt returned %v, but reading its record %v", err, missing)
				}
				return err == nil
			})
		})
	}
}

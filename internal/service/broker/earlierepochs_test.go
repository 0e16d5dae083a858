package broker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
)

type hungChains struct {
	Catalog
	calls int
}

func (c *hungChains) Chains(ctx context.Context) ([]catalog.ChainRow, error) {
	c.calls++
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestEpochCheckPausesForAHungCatalog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cat := &hungChains{}
		b := Parts{Catalog: cat}.New(RoleReader, Options{})
		b.Serve(nil, catalog.Topology{Epoch: 2, Shards: 1})
		for _, want := range []int{1, 1, 2} {
			warning, err := b.As(Caller{}).CheckShardEpoch(t.Context(), ShardRef{}, Range{})
			if err != nil || warning == "" || cat.calls != want {
				t.Errorf("warning %q, error %v, %d calls, want %d", warning, err, cat.calls, want)
			}
			time.Sleep(epochCheckPause / 2)
		}
	})
}

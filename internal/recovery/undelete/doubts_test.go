package undelete

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

func TestUnverifiedSnapshotIsCopiedWithADoubt(t *testing.T) {
	s := newSite(t)
	row := segment.Row{Time: 1, Payload: []byte("a")}
	s.append("log", row)
	f := lostrows.Finding{Epoch: 1, Shard: segment.ShardOf("log", 2), Shards: 2, PrimaryLost: true}
	check(journal.Batch(s.ctx, func(ctx context.Context) error {
		_, err := s.node.Catalog.UpdateState(ctx, catalog.StateChange{Key: lostrows.FindingKey(f.Chain()), Value: must(json.Marshal(&f))})
		return err
	}))
	s.snapshot()
	if got := must(Stream(s.ctx, s.http, s.options("log", "copy"))); len(got.Doubts) != 1 {
		t.Errorf("got %+v", got)
	}
	s.wantRows("copy", row)
}

package topic

import (
	"context"
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

type countedUpdates struct {
	catalog.StateStore
	updates int
}

func (c *countedUpdates) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	c.updates++
	return c.StateStore.UpdateState(ctx, changes...)
}

func TestRecordLossWritesOncePerPage(t *testing.T) {
	ctx, state := t.Context(), &countedUpdates{StateStore: memory.New(memory.Options{})}
	for i := range catalog.MaxPage + 1 {
		if _, err := state.StateStore.UpdateState(ctx, catalog.StateChange{Key: fmt.Sprint(TopicKeys, i)}); err != nil {
			t.Fatal(err)
		}
	}
	for _, epoch := range []segment.Epoch{2, 1, 2} { // a repetition writes too, for the journal
		if err := RecordLoss(ctx, state, OffsetGap{At: segment.Pos{Epoch: epoch}}); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := LossesOf(ctx, state, "topics/999/0"); err != nil || len(got) != 2 || got[0].At.Epoch != 1 || state.updates != 6 {
		t.Errorf("%v, %v after %d updates", got, err, state.updates)
	}
}

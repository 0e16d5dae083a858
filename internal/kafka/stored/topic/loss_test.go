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

// A new owner records a gap before each attempt to place its fence. The old owner's slots can come in between.
func TestGapFollowsTheSlotThatWonARaceForTheFence(t *testing.T) {
	t.Parallel()
	at := func(seq segment.Seq) segment.Pos { return segment.Pos{Epoch: 1, Seq: seq} }
	losses := lossList{{OffsetGap: OffsetGap{At: at(10), Term: 1}}, {OffsetGap: OffsetGap{At: at(20), Term: 1}}}
	savedBetween := End{Last: at(5), Next: 3}.skipLosses("topics/t/0", losses[:1])
	for name, c := range map[string]struct {
		end  End
		gaps int64
	}{
		"no row in that slot":     {End{Last: at(5), Next: 3}, 2},
		"its last row":            {End{Last: at(19), Next: 7}, 1},
		"saved between the races": {End{Last: at(19), Next: 7}.Following(savedBetween), 1},
		"a row of the new owner":  {End{Last: at(20), Next: 8 + LossGap}, 0},
	} {
		if got := c.end.skipLosses("topics/t/0", losses).Next; got != c.end.Next+c.gaps*LossGap {
			t.Errorf("%s: offset %d after %d, want %d gaps", name, got, c.end.Next, c.gaps)
		}
	}
}

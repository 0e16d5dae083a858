package settle

import (
	"context"
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
)

func TestAnotherChainIsAdmittedOnlyWithEnoughMemory(t *testing.T) {
	for fetchBytes, want := range map[int64]int{DefaultFetchBytes: 1, DefaultFetchBytes - 1: 0} {
		x := quickParts(t)
		x.slot(write{stream: "a", rows: 1})
		admitted := 0
		s := x.settler(Config{SettleAge: -1, FetchBytes: fetchBytes})
		rep, err := s.RunOverlapping(t.Context(), x.chain, "settler-1", func() { admitted++ })
		if err != nil || rep.Resolved != 1 || admitted != want {
			t.Errorf("%d fetch bytes admitted %d chains, want %d: %+v, %v", fetchBytes, admitted, want, rep, err)
		}
	}
}

func TestModerateBatchesShareATurn(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so that a batch fails instead of waiting
	for refs, want := range map[int]int{catalog.DefaultWindowRefs / 2: 2, catalog.DefaultWindowRefs/2 + 1: 1} {
		a := newAdmission(&Config{FetchBytes: DefaultFetchBytes})
		members := []*member{{runs: []*run{{refs: make([]catalog.Ref, refs)}}}}
		plan := func() (batch, error) {
			return batch{slots: make([]catalog.StandingSlot, 1), jobs: []*job{{members: members}}}, nil
		}
		for i := range want + 1 {
			_, _, err := a.admit(ctx, &lease{length: DefaultLease}, plan)
			if waits := errors.Is(err, context.Canceled); waits != (i == want) {
				t.Errorf("batch %d of %d refs: %v, want %d at once", i+1, refs, err, want)
			}
		}
	}
}

package settle

import (
	"testing"

	"github.com/strandline/strandline/catalog"
)

func TestOnlySmallOutputsExceedTheDefaultConcurrency(t *testing.T) {
	sized := func(stored int64) *job {
		var ref catalog.Ref
		ref.Stored = stored
		return &job{members: []*member{{runs: []*run{{refs: []catalog.Ref{ref}}}}}}
	}
	for name, c := range map[string]struct {
		outputs, transfers, want int
		largest                  int64
	}{
		"small":           {largest: 1 << 20, want: 9},
		"one large":       {largest: 8 << 20, want: 3},
		"limit is set":    {largest: 1 << 20, outputs: 2, want: 2},
		"short of memory": {largest: 1 << 20, transfers: 1, want: 3},
	} {
		m := &mover{cfg: Config{Workers: 2, Outputs: c.outputs}.withDefaults(), transfers: c.transfers}
		if got := m.outputsAtOnce([]*job{sized(1), sized(c.largest)}); got != c.want {
			t.Errorf("%s: %d outputs at once, want %d", name, got, c.want)
		}
	}
}

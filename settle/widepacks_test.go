package settle

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/streams/reflimit"
)

func TestRefsMakeAChainDue(t *testing.T) {
	for streams, want := range map[int]int{2: 10, 5: 4, 30: 3} {
		x := quickParts(t)
		s := x.settler(Config{RefLimits: reflimit.Limits{Refs: 20, Slots: 3}})
		writes := make([]write, streams)
		for i := range writes {
			writes[i] = write{stream: fmt.Sprint("s", i), rows: 1}
		}
		for i := range 2 * want {
			x.slot(writes...)
			if rep := x.once(s); (rep.Idle == "") != ((i+1)%want == 0) {
				t.Fatalf("%d streams, slot %d: %+v, want a batch every %d slots", streams, i+1, rep, want)
			}
		}
	}
}

// As with 2,500 partitions on a shard, a batch holds less than half an object for each stream.
func TestRefsStayBoundedUnderAWideLoad(t *testing.T) {
	effort.Long(t)
	const streams, objectMin = 30, 4 << 10
	x := quickParts(t)
	s := x.settler(Config{
		StreamObjectMin: objectMin, scaleObjectMin: true, BatchMax: streams * objectMin * 2 / 5,
		RefLimits: reflimit.Limits{Refs: 3 * streams, Slots: 3, Streams: 2},
	})
	most := 0
	for range 300 {
		writes := make([]write, streams)
		for i := range writes {
			writes[i] = write{stream: fmt.Sprint("s", i), rows: 1, size: 50 + x.rng.IntN(100), noise: true}
		}
		x.slot(writes...)
		most = max(most, len(x.refs()))
		x.once(s)
		x.pays(s)
	}
	if most > 11*streams || x.kinds()[catalog.RefStream] < streams {
		t.Errorf("up to %d refs for %d streams, and in the end %v", most, streams, x.kinds())
	}
}

func TestTailFillLeavesNewerPacksAlone(t *testing.T) {
	x := quickParts(t)
	s := x.settler(Config{SettleAge: -1, StreamObjectMin: 1000})
	for _, size := range []int{2000, 2000, 10} {
		x.slot(write{stream: "s", rows: 1, size: size, noise: true})
		x.once(s)
	}
	x.pays(s)
	if kinds := x.kinds(); kinds[catalog.RefStream] != 1 || kinds[catalog.RefPack] != 1 {
		t.Errorf("refs %v, want one object and the pack", kinds)
	}
}

func TestBulkMergesDoNotDelaySettling(t *testing.T) {
	a := newAdmission(&Config{FetchBytes: DefaultFetchBytes})
	a.largeRefs = 1
	for i, c := range []struct {
		refs int
		bulk bool
		want *turn
	}{{1, false, nil}, {2, false, a.large}, {1, true, a.bulk}, {3, true, a.bulk}, {4, true, a.large}} {
		mem := &member{runs: []*run{{refs: make([]catalog.Ref, c.refs)}}}
		if a.turnOf(&batch{jobs: []*job{{members: []*member{mem}}}, bulk: c.bulk}) != c.want {
			t.Errorf("case %d waits for the wrong turn", i)
		}
	}
}

package auditor

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
)

func TestOnlyTheSweepOverlapsInAnOrderedRun(t *testing.T) {
	for want, names := range map[string][]catalog.Duty{
		"[[settle sweep] [gc]]": {catalog.DutySettle, catalog.DutyGC, catalog.DutySweep},
		"[[gc] [sweep]]":        {catalog.DutyGC, catalog.DutySweep},
	} {
		var a Auditor
		for _, name := range names {
			a.duties = append(a.duties, duty{name: name})
		}
		var got [][]catalog.Duty
		for i, stage := range a.stages(OnceOptions{InOrder: true}) {
			got = append(got, nil)
			for _, d := range stage {
				got[i] = append(got[i], d.name)
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("the stages are %v, want %s", got, want)
		}
	}
}

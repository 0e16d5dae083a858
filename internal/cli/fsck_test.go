package cli

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/recovery/check"
)

func TestFsckGivesANextStepForAllGarbage(t *testing.T) {
	t.Parallel()
	for want, report := range map[string]*check.Report{
		"keep an auditor running":  {GarbageTotal: 1, PendingTotal: 1},
		"--sweep":                  {GarbageTotal: 2, PendingTotal: 1, LeakedTotal: 1},
		"slots that were put back": {GarbageTotal: 1, PendingTotal: 1, Garbage: []check.GarbageItem{{State: check.Pending, Why: "run strandline rebuild"}}},
		"unknown object":           {GarbageTotal: 2, PendingTotal: 1, UnknownTotal: 1},
	} {
		if got := nextStep(report); !strings.Contains(got, want) {
			t.Errorf("the next step %q lacks %q", got, want)
		}
	}
}

package health

import (
	"cmp"
	"strings"

	"github.com/strandline/strandline/internal/auditor"
)

// pauseReason explains the holds of an auditor. It is empty if there are none.
func pauseReason(sum *auditor.Summary) string {
	if sum == nil {
		return ""
	}
	reasons := make([]string, len(sum.Holds))
	for i, hold := range sum.Holds {
		reasons[i] = holdText(hold)
	}
	if len(reasons) == 0 {
		return ""
	}
	return cmp.Or(sum.Held, strings.Join(reasons, "; "))
}

func holdText(hold string) string {
	switch hold {
	case auditor.HoldUnread:
		return "the auditor could not read the bucket or the catalog to check that deleting is safe, and resumes once it can"
	case auditor.HoldRolledBack:
		return "the catalog has lost commits, and must be rebuilt"
	case auditor.HoldClock:
		return "a clock has jumped or is wrong"
	case auditor.HoldNotOurs:
		return "a bucket does not have this deployment's ID"
	}
	return hold
}

package health

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/streams/erasure"
)

func TestOnlyOverdueReceiptsNeedAttention(t *testing.T) {
	t.Parallel()
	for overdue := range 2 {
		st, named := &Status{Receipts: erasure.Totals{Pending: 3, Overdue: overdue}}, 0
		for _, p := range st.problems() {
			if strings.Contains(p.Next, "strandline receipts") {
				named++
			}
		}
		if named != overdue {
			t.Errorf("with %d overdue receipts, the problems are %+v", overdue, st.problems())
		}
	}
}

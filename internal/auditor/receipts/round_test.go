package receipts

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/streams/erasure"
)

func TestAPurgeOfDeletedRowsCompletesWithoutACount(t *testing.T) {
	t.Parallel()
	if e := completionEvent(&erasure.Receipt{Kind: erasure.KindPurge}); strings.Contains(e.Detail, "0") {
		t.Errorf("the event has a count: %s", e.Detail)
	}
}

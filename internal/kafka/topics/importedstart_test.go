package topics

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
)

// Each round fails another query of a consumer that was waiting at offset 0.
func TestFailedQueryDoesNotReportAnImportedStartAsLost(t *testing.T) {
	for failAt, reached := int64(1), true; reached; failAt++ {
		reached = false
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			var untilFailure atomic.Int64
			x.Cat = verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Name == "Plan" && untilFailure.Add(-1) == 0 {
					return catalog.ErrUnavailable
				}
				return do(ctx)
			})
			w := x.start()
			w.createCopy(1)
			x.Must(w.copyTo(1, offsetsIn(0, 5, 1)))
			x.Must(w.DeleteTopic(t.Context(), "orders"))
			id := w.createCopy(1)
			x.Must(w.fetch(0).Err)
			x.Must(w.copyTo(1, startingAt(50, id)))
			untilFailure.Store(failAt)
			if err := w.fetch(0).Err; Unreadable(err) {
				t.Errorf("after query %d failed: %v", failAt, err)
			}
			reached = untilFailure.Swap(0) <= 0
			x.Want(w.fetch(0).Err, ErrOffsetRange)
		})
	}
}

package txn

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/limittest"
)

func TestTimeLimitOfAGapBetweenUpdates(t *testing.T) {
	limittest.Limit{Usual: 5 * time.Second, Trips: 16}.Each(t, func(t *testing.T, c *limittest.Case) bool {
		began := time.Now().UTC()
		deadline := began.Add(time.Minute)
		u := NewUpdate(nil, Head{Attended: began, Open: []Running{{Number: 1, Started: began, Deadline: deadline}}}, began.Add(c.Takes))
		u.Slack = c.Delays.ForCatalog(0)
		u.Attend(false)
		counted := c.Takes - u.Head.Open[0].Deadline.Sub(deadline)
		if u.Slack > 0 && counted > 0 && counted != 2*time.Second {
			t.Errorf("a gap of %v counts as %v", c.Takes, counted)
		}
		return counted > 0
	})
}

package txn

import (
	"testing"
	"time"
)

func TestTimeoutRunsWhileTheCatalogIsSlow(t *testing.T) {
	const slack = 16 * time.Second
	for gap, timesOut := range map[time.Duration]bool{minOutage: true, minOutage + slack - 1: true, minOutage + slack: false} {
		now := time.Now().UTC()
		head := Head{Attended: now, Open: []Running{{Number: 1, Started: now, Deadline: now.Add(10 * time.Second)}}}
		var late []Running
		for range 10 {
			now = now.Add(gap)
			u := NewUpdate(nil, head, now)
			u.Slack = slack
			u.Attend(false)
			late = u.CountTime(map[Number]time.Time{1: now})
			head = u.Head
		}
		if (len(late) > 0) != timesOut {
			t.Errorf("with updates every %v, %d transactions timed out", gap, len(late))
		}
	}
}

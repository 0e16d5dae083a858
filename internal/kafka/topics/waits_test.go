package topics

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
)

func TestRefusedProducerWaitsUntilItsRetry(t *testing.T) {
	for _, test := range []struct {
		err     error
		retry   time.Duration
		stalled bool
	}{
		{localtier.ErrDiskFull, time.Second, true},
		{wal.ErrFull, time.Second, true},
		{catalog.ErrNoSpace, time.Second, true},
		{topic.ErrProducerLimit, ProducerLimitDelay + time.Second, true},
		{topic.ErrProducerLimit, time.Minute, false},
		{topic.ErrSequence, 0, false},
		{localtier.ErrNotOwner, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var waits Waits
			waits.Begin("a")(test.err)
			time.Sleep(test.retry)
			if got := waits.Stalled()["a"]; got != test.stalled {
				t.Errorf("%v after %q: stalled is %t", test.retry, test.err, got)
			}
		})
	}
}

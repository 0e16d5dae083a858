package kafka

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/limittest"
)

func TestTimeLimitOfARequestWithoutATimeout(t *testing.T) {
	limittest.Limit{Usual: 30 * time.Second}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		ctx, cancel := (&conn{open: t.Context()}).contextOf(&kmsg.MetadataRequest{})
		defer cancel()
		return errorCode(wakeup.Sleep(ctx, c.Takes)) != codeRequestTimedOut
	})
}

func TestTimeoutMessageNamesTheSlowDependency(t *testing.T) {
	slow := limittest.Case{Delays: latency.Delays{Catalog: time.Second}}
	b := broker.Parts{Catalog: slow.EmptyCatalog(t)}.New(broker.RoleWriter, broker.Options{})
	got := (&call{session: b.As(broker.Caller{})}).deletedTopic(kmsg.DeleteTopicsRequestTopic{}, context.DeadlineExceeded)
	if got.ErrorCode != codeRequestTimedOut || !strings.Contains(*got.ErrorMessage, "database is slow") {
		t.Errorf("code %d: %s", got.ErrorCode, *got.ErrorMessage)
	}
}

func TestTimeLimitOfCommitsBetweenHeartbeats(t *testing.T) {
	for session, l := range map[time.Duration]limittest.Limit{
		45 * time.Second: {Usual: 5 * time.Second, Trips: 16, Requests: 4},
		6 * time.Second:  {Usual: 3 * time.Second},
	} {
		l.Check(t, func(_ *testing.T, c *limittest.Case) bool {
			q := offsetQueue{session: session}
			defer q.wait()
			commit := func() { time.Sleep(c.Takes / 2) }
			q.run(c.Delays, commit)
			return q.run(c.Delays, commit)
		})
	}
}

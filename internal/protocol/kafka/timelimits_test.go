package kafka

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/service/broker"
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

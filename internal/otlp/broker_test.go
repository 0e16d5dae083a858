package otlp

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
)

// If an owner refuses forwarded logs for lack of a token, the forwarding writer reports how to fix it.
func TestForwardedWithoutToken(t *testing.T) {
	refusal := &broker.OwnerError{}
	refusal.Code = "unauthenticated"
	err := ownerVerdict(refusal)
	var later *LaterError
	if !errors.As(err, &later) || !strings.Contains(err.Error(), "--token-from") {
		t.Error(err)
	}
}

// TestForwardedFullDisk: logs that the owner has no room for are answered as those that this
// writer has none for: OTLP's senders come again after 429, and know no 507.
func TestForwardedFullDisk(t *testing.T) {
	for code, slow := range map[string]bool{"disk-full": true, "backpressure": true, "busy": true, "fenced": false, "ack-overdue": false} {
		var later *LaterError
		refusal := &broker.OwnerError{RetryAfter: 7 * time.Second}
		refusal.Code = code
		err := ownerVerdict(fmt.Errorf("append: %w", refusal))
		if !errors.As(err, &later) || later.Slow != slow || later.After != 7*time.Second {
			t.Errorf("%s: %+v", code, later)
		}
	}
}

package cli

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/server/health"
)

func TestDuWarnsOfAShortMeasurement(t *testing.T) {
	t.Parallel()
	for seconds, warns := range map[float64]bool{5: true, 300: false} {
		requests := &health.Requests{Processes: []health.ProcessRequests{{Seconds: 3600}, {Seconds: seconds}}}
		if text := monthlyCostText(requests, health.Stored{}); strings.Contains(text, "too short") != warns {
			t.Errorf("after %v seconds: %s", seconds, text)
		}
	}
}

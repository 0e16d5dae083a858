package cli

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/server/health"
)

func TestStatusReportsCleaning(t *testing.T) {
	for want, totals := range map[string]cleaned.Totals{
		"":                       {},
		"3 partitions, none due": {Partitions: 3},
		"1 of 3 partitions due for cleaning, for up to 1m30s": {Partitions: 3, Due: 1, BehindSeconds: 90},
	} {
		var out strings.Builder
		a := new(app)
		a.out = &out
		if (&diagnoseCommands{a}).printDeletions(&health.Status{Cleaning: totals}); !strings.Contains(out.String(), want) || want == "" && out.Len() > 0 {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}

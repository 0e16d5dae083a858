package localtier

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/streams/reflimit"
	"github.com/strandline/strandline/localtier/internal/sealing"
)

func TestUploadsSlowDownWithoutAnAuditor(t *testing.T) {
	t.Parallel()
	cfg := Config{RefLimits: reflimit.Limits{Refs: 8, Slots: 2, Streams: 4}}
	withSlowBucket(t, 1, cfg, func(t *testing.T, b *slowBucket) {
		putsPerSecond := func(rounds int, client string) float64 { // of virtual time
			start, before := time.Now(), b.puts.Load()
			b.produceBlocked(2, rounds, client)
			return float64(b.puts.Load()-before) / time.Since(start).Seconds()
		}
		warning := func() string { return b.writer.Status()[0].RefWarning }
		if rate := putsPerSecond(5, ""); rate < 3 || warning() != "" {
			t.Errorf("%.1f PUTs per second with a small backlog, and the warning %q", rate, warning())
		}
		putsPerSecond(12, "")
		if rate := putsPerSecond(10, ""); rate < 0.45 || rate > 0.55 || !strings.Contains(warning(), "auditor") {
			t.Errorf("%.2f PUTs per second with a large backlog, and the warning %q", rate, warning())
		}
		if rate := putsPerSecond(10, "app"); rate < 10 {
			t.Errorf("%.1f PUTs per second for a blocked producer", rate)
		}
		if time.Sleep(2 * sealing.ReportFor); warning() != "" {
			t.Error("an idle shard keeps its warning")
		}
	})
}

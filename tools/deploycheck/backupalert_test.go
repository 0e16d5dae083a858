package deploycheck

import (
	"slices"
	"testing"

	"github.com/prometheus/prometheus/promql/promqltest"
)

func newestSnapshot(instance, values string) string {
	return `strandline_backup_newest_snapshot_timestamp_seconds{instance="` + instance + `"} ` + values
}

func TestBackupAgeAlert(t *testing.T) {
	all := alerts(t)
	stale := all[slices.IndexFunc(all, func(a alert) bool { return a.name == "StrandlineBackupStale" })]
	at := moment(360 * step)
	for name, c := range map[string]struct {
		series []string
		fires  bool
	}{
		"no round ever succeeded":  {[]string{newestSnapshot("a", "0"+constant)}, true},
		"the process is gone":      {[]string{newestSnapshot("a", "0+30x100 stale")}, true},
		"the process was replaced": {[]string{newestSnapshot("a", "0+30x100 stale"), newestSnapshot("b", "_x100 3000+30x300")}, false},
		"the process restarts":     {[]string{newestSnapshot("a", "0+30x345 0x55")}, false},
		"no backup is set up":      {[]string{"strandline_ready 1" + constant}, false},
	} {
		storage := promqltest.LoadedStorage(t, load(c.series...))
		steps, hits, _ := window(t, engine(t), storage, stale.expr, at.Add(-stale.wait), at)
		if fires := hits == steps; fires != c.fires {
			t.Errorf("%s: fires: %t, want %t", name, fires, c.fires)
		}
	}
}

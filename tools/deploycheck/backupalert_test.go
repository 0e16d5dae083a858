package deploycheck

import (
	"slices"
	"testing"

	"github.com/prometheus/prometheus/promql/promqltest"
)

func newestSnapshot(instance, values string) string {
	return `strandline_backup_newest_snapshot_timestamp_seconds{instance="` + instance + `"} ` + values
}

func lastPrune(instance, values string) string {
	return `strandline_backup_last_prune_timestamp_seconds{instance="` + instance + `"} ` + values
}

type backupAlertCase struct {
	series []string
	fires  bool
}

func TestBackupAgeAlert(t *testing.T) {
	checkBackupAlert(t, "StrandlineBackupStale", map[string]backupAlertCase{
		"no round ever succeeded":  {[]string{newestSnapshot("a", "0"+constant)}, true},
		"the process is gone":      {[]string{newestSnapshot("a", "0+30x100 stale")}, true},
		"the process was replaced": {[]string{newestSnapshot("a", "0+30x100 stale"), newestSnapshot("b", "_x100 3000+30x300")}, false},
		"the process restarts":     {[]string{newestSnapshot("a", "0+30x345 0x55")}, false},
		"no backup is set up":      {[]string{"strandline_ready 1" + constant}, false},
	})
}

func TestBackupPruneAlert(t *testing.T) {
	newest := newestSnapshot("a", "200000+30"+constant)
	checkBackupAlert(t, "StrandlineBackupPruneOverdue", map[string]backupAlertCase{
		"the time is not known yet":  {[]string{newest, lastPrune("a", "0"+constant)}, false},
		"the process restarts":       {[]string{newest, lastPrune("a", "1x345 0x55")}, true},
		"a prune finishes":           {[]string{newest, lastPrune("a", "1x345 210000x55")}, false},
		"a new process sees a prune": {[]string{newest, lastPrune("a", "1x100 stale"), lastPrune("b", "_x100 203000x300")}, false},
	})
}

func checkBackupAlert(t *testing.T, alertName string, cases map[string]backupAlertCase) {
	t.Helper()
	all := alerts(t)
	rule := all[slices.IndexFunc(all, func(a alert) bool { return a.name == alertName })]
	at := moment(360 * step)
	for name, c := range cases {
		storage := promqltest.LoadedStorage(t, load(c.series...))
		steps, hits, _ := window(t, engine(t), storage, rule.expr, at.Add(-rule.wait), at)
		if fires := hits == steps; fires != c.fires {
			t.Errorf("%s: fires: %t, want %t", name, fires, c.fires)
		}
	}
}

package cli

import (
	"strings"
	"testing"
)

func TestEmptyTrimReportsAndRecordsNoDeletion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--segment-age", "1h")
	served := func(line string) result { return cli(t, "a\nb\n", with(strings.Fields(line), "--server", up.url)...) }
	served("append other").want(t, exitOK)
	served("append s").want(t, exitOK) // rows 3 and 4
	served("trim s 1").want(t, exitOK, "nothing was deleted")
	cli(t, "", "trim", "s", "3", "--dir", dir, "--json").want(t, exitOK, `"unchanged": true`, `"name": "s"`)
	for _, line := range []string{"trim s 4", "trim s 5"} {
		served(line).want(t, exitOK, "trimmed")
		served(line).want(t, exitOK, "nothing was deleted")
	}
	served("append s").want(t, exitOK)
	served("trim s 6").want(t, exitOK, "trimmed") // a row that was not uploaded
	if events := served("events").out; strings.Count(events, "rows before") != 3 {
		t.Errorf("want three trims:\n%s", events)
	}
}

package cli

import (
	"strings"
	"testing"
)

func TestScriptsCannotMistakeMinutesForMonths(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := startWriter(t, nil, dir, "--kafka", "127.0.0.1:0") // without an auditor, rules delete nothing
	script := func(line string) result { return cli(t, "", with(strings.Fields(line), "--dir", dir)...) }
	script("topics create t").want(t, exitOK)
	for _, stream := range []string{"topics/t/0", "logs/a", "logs/a"} {
		cli(t, "1\n2\n", "append", stream, "--ack", "shared", "--server", w.url).want(t, exitOK)
	}
	const age = "0.001m"
	eventually(t, "all rows are old enough", func() bool {
		return strings.Contains(script("retention set logs/ --dry-run --age "+age).out, "4 rows")
	})
	changes := []string{"topology set --retention interest --retain-segment-size 1B --retain-age ", "retention set logs/ --json --age ", "topics alter t --age "}
	for _, change := range changes {
		script(change+age).want(t, exitUsage, "not months", age+"0s", "--yes")
	}
	script("retention ls").wantNot(t, "60ms")
	script("topology show").want(t, exitOK, "forever")
	script("retention set logs/ --age 6m").want(t, exitOK, "No uploaded rows")
	for _, change := range changes {
		script(change+age+"0s").want(t, exitOK)
		script(change+age+" --yes").want(t, exitOK)
	}
}

package cli

import (
	"os"
	"strings"
	"testing"
)

func TestAppendWarnsOfAnIgnoredPipe(t *testing.T) {
	r, w, err := os.Pipe()
	stopOnError(t, err)
	defer func() { stopOnError(t, firstOf(r.Close(), w.Close())) }()
	check := func(want bool, files ...string) {
		t.Helper()
		var stderr strings.Builder
		a := &app{streams: streams{in: r, err: &stderr}}
		_, err := (&rowCommands{a}).inputPaths(files)
		stopOnError(t, err)
		if strings.Contains(stderr.String(), "--file -") != want {
			t.Errorf("files %q printed %q; want a warning: %v", files, &stderr, want)
		}
	}
	check(false, os.DevNull)
	_, err = w.WriteString("row")
	stopOnError(t, err)
	check(true, os.DevNull)
	check(false, os.DevNull, "-")
	check(false)
	check(true, os.DevNull) // nothing was consumed
}

package cli

import (
	"runtime/debug"
	"strings"
	"testing"
)

func TestMemoryLimitIsLogged(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	up := startUp(t, t.TempDir(), "--memory-limit", "4GiB")
	up.end(t)
	if log := up.errs.String(); !strings.Contains(log, "memory limit") || !strings.Contains(log, bytesText(3<<30)) {
		t.Errorf("log: %s", log)
	}
}

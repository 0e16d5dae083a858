//go:build unix

package cli

import (
	"net/http"
	"strings"
	"testing"
)

// Compaction holds hundreds of megabytes, which Go's default pace would double.
func TestAuditorWithoutAMemoryLimitPacesItsCollector(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for real processes and timeouts")
	}
	binary := buildBinary(t)
	t.Setenv("GOGC", "")
	t.Setenv("GOMEMLIMIT", "off")
	tier := shared(t)
	startWriter(t, tier, t.TempDir())
	auditor := startProcess(t, binary, with([]string{"auditor", "--http", "127.0.0.1:0"}, tier...)...)
	_, metrics := get(t, http.MethodGet, auditor.url+"/metrics", "")
	if want := "go_gc_gogc_percent 33\n"; !strings.Contains(metrics, want) {
		t.Errorf("the metrics lack %q", want)
	}
}

package cli

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// A server that survives both signals ends by SIGTERM, and logs to the closed pipe on its way.
func TestServerSurvivesHangups(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), buildBinary(t), "up", "--dir", t.TempDir(), "--http", "127.0.0.1:0", "--preallocate", "off")
	cmd.Stdout, cmd.Stderr = w, w
	if err := firstOf(cmd.Start(), w.Close()); err != nil {
		t.Fatal(err)
	}
	for log := bufio.NewScanner(r); log.Scan(); {
		if strings.Contains(log.Text(), "web console") {
			break
		}
	}
	for _, err := range []error{r.Close(), cmd.Process.Signal(syscall.SIGHUP), cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()} {
		if err != nil {
			t.Error(err)
		}
	}
}

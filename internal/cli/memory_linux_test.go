package cli

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/client"
	processes "github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/segment"
)

// BenchmarkPeakMemory reports the peak RSS of up while eight senders append 15 MB rows.
func BenchmarkPeakMemory(b *testing.B) {
	binary := filepath.Join(b.TempDir(), "strandline")
	if err := processes.Build(b.Context(), binary); err != nil {
		b.Fatal(err)
	}
	for _, limit := range []string{"0", "512MiB"} {
		b.Run("limit="+limit, func(b *testing.B) {
			if err := measurePeakMemory(b, binary, limit); err != nil {
				b.Fatal(err)
			}
		})
	}
}

func measurePeakMemory(b *testing.B, binary, limit string) error {
	address, err := processes.ReserveAddress()
	if err != nil {
		return err
	}
	cmd := exec.Command(binary, "up", "--dir", b.TempDir(), "--http", address.String(), "--memory-limit", limit)
	cmd.Env = append(os.Environ(), "GOGC=100")
	up, err := processes.Launch("up", filepath.Join(b.TempDir(), "log"), cmd)
	if err != nil {
		return err
	}
	defer func() { _ = up.Kill() }() // it may have exited
	c, err := client.New(client.Config{URL: "http://" + address.String(), WaitForServer: true, Encoding: client.Identity})
	if err != nil {
		return err
	}
	payload := make([]byte, 15e6)
	if _, err := rand.Read(payload); err != nil {
		return err
	}
	rows := []segment.Row{{Payload: []byte(strings.ReplaceAll(string(payload), "\n", " "))}}
	for b.Loop() {
		var senders errgroup.Group
		for i := range 8 {
			senders.Go(func() (err error) {
				for n := 0; n < 8 && err == nil; n++ {
					_, err = c.Append(b.Context(), fmt.Sprint("s", i), rows, client.AppendOptions{})
				}
				return err
			})
		}
		if err := firstOf(senders.Wait(), c.Flush(b.Context())); err != nil {
			return err
		}
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", up.PID()))
	if err != nil {
		return err
	}
	var kiB float64
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(peak, &kiB)
	b.ReportMetric(kiB/1024, "peak-MiB")
	return err
}

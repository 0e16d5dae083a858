//go:build flink

package kafkaclients

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/apachekafka"
)

func TestFlink(t *testing.T) {
	pom, err := os.ReadFile("testdata/flink.xml")
	must(t, err)
	flink, err := apachekafka.CompileWith(pom, t.TempDir(), "drivers/FlinkSink.java")
	must(t, err)
	// To find the transactions that it must abort, the first probes IDs, and the second lists them.
	for _, naming := range []string{"INCREMENTING", "POOLING"} {
		t.Run(naming, func(t *testing.T) { recoverFlink(t, flink, naming) })
	}
}

func recoverFlink(t *testing.T, flink apachekafka.Java, naming string) {
	const records = 5000
	s, checkpoints := upCleaning(t), t.TempDir()
	s.newTopic(t, "numbers", 3)
	read := func(level string) []string {
		out, err := exec.CommandContext(deadline(t), "kcat", "-Ceq", "-b", s.Address, "-t", "numbers", "-X", "isolation.level="+level).Output()
		must(t, err)
		return slices.Sorted(strings.FieldsSeq(string(out)))
	}
	settings := map[string]string{
		"bootstrap.servers": s.Address, "naming": naming, "records": fmt.Sprint(records), "restart-strategy.type": "none",
		"execution.checkpointing.interval": "1s", "execution.checkpointing.min-pause": "1s", "execution.checkpointing.dir": "file://" + checkpoints,
		"jobmanager.bind-host": "127.0.0.1", "taskmanager.bind-host": "127.0.0.1", "rest.bind-address": "127.0.0.1",
	}
	start := func() {
		s.startCommand("Flink", flink.Command(apachekafka.QuickStart(), "FlinkSink", writeProperties(t, settings)))
	}
	start()
	s.await("Flink stalls after a checkpoint", func() error {
		last := slices.Max(append(read("read_uncommitted"), "")) // the open transaction's record names the checkpoint
		found, err := filepath.Glob(filepath.Join(checkpoints, "*", last, "_metadata"))
		if must(t, err); len(found) == 0 {
			return errors.New("it has not stalled, or the checkpoint is incomplete")
		}
		settings["execution.state-recovery.path"] = "file://" + found[0]
		return nil
	})
	must(t, s.program.Kill())
	s.crash(t)
	committed := len(read("read_committed"))
	prepared := len(read("read_uncommitted")) - committed - 1
	if t.Logf("%d records are committed and %d prepared", committed, prepared); committed == 0 || prepared <= 0 {
		t.Fatal("want some of each")
	}

	start()
	if must(t, s.program.Wait(deadline(t))); s.program.Code() != 0 {
		t.Fatalf("Flink exited with code %d", s.program.Code())
	}
	var want []string
	for n := range records {
		want = append(want, fmt.Sprint(n+1))
	}
	slices.Sort(want)
	if got := read("read_committed"); !slices.Equal(got, want) {
		t.Errorf("got %d records, want each number up to %d once: %v", len(got), records, got)
	}
}

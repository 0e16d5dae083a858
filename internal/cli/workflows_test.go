package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestWorkflowGuide(t *testing.T) {
	t.Parallel()
	for _, language := range []string{"go", "python3"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			e, up := newExamples(t, "workflows.md", "python3", "--version"), startUp(t, t.TempDir(), "--shards", "2")
			e.env = append(e.env, "STRANDLINE_SERVER="+up.url, "PATH="+filepath.Dir(buildBinary(t))+":"+os.Getenv("PATH"))
			program := language
			if language == "go" {
				program = filepath.Join(e.dir, "engine")
				if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, program+".go").CombinedOutput(); err != nil {
					t.Fatalf("%v\n%s", err, out)
				}
			}
			start := exec.CommandContext(t.Context(), "bash", "-e", "start.sh")
			start.Dir, start.Env = e.dir, e.env
			if out, err := start.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			printed, _ := e.start(t, program, "engine.py") // the Go program ignores its argument
			printed("wf/order-1 charged", "wf/order-1 shipped", "wf/order-1 finished")

			// The first event is no longer the last, as if it were delivered again.
			cli(t, "started\ncharged\n", "append", "wf/order-2", "--server", up.url).want(t, exitOK)
			printed("wf/order-2 charged", "wf/order-2 shipped", "wf/order-2 finished")
		})
	}
}

package cli

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestBatchReadExamples runs the guide's programs on the data that its shell blocks leave.
func TestBatchReadExamples(t *testing.T) {
	t.Parallel()
	e := newExamples(t, "batch-reads.md", "python3", "-c", "import duckdb")
	job := filepath.Join(e.dir, "job")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-w", "-o", job, job+".go").CombinedOutput()
	if err != nil {
		t.Fatalf("build job.go: %v\n%s", err, out)
	}
	runScenario(t, docScenarios(t)["batch-reads"]+fmt.Sprintf(`
test "$(%[1]q "file://$PWD/strandline-data/bucket" "$token")" = "1.3 again"
test "$(python3 %[2]q)" = "hello world again"
mv out whole
mv parts out
test "$(python3 %[2]q)" = "hello world again"
`, job, filepath.Join(e.dir, "query.py")))
}

package child

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

const command = "github.com/strandline/strandline/cmd/strandline"

// Build compiles the strandline command of the current checkout to the file out.
//
// The test cache tracks only what the test process itself reads, not what the compiler reads.
// Build therefore opens the command's sources, so that a change there reruns the
// test. Call it from a test: reads in TestMain before m.Run are not tracked.
func Build(ctx context.Context, out string) error {
	// -w omits debugger information, which shortens the link.
	if output, err := exec.CommandContext(ctx, "go", "build", "-ldflags=-w", "-o", out, command).CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", command, err, output)
	}
	const sources = `{{if and .Module .Module.Main}}{{println .Module.GoMod}}{{println .Dir}}` +
		`{{range .EmbedFiles}}{{$.Dir}}/{{println .}}{{end}}{{end}}`
	paths, err := exec.CommandContext(ctx, "go", "list", "-deps", "-f", sources, command).Output()
	if err != nil {
		return fmt.Errorf("listing the sources of %s: %w", command, err)
	}
	for path := range strings.Lines(string(paths)) {
		// For an opened directory the cache records the size and time of every entry.
		f, err := os.Open(strings.TrimSuffix(path, "\n"))
		if err != nil {
			return err
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	return nil
}

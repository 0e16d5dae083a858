package child

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"
)

const command = "github.com/strandline/strandline/cmd/strandline"

// Build compiles the strandline command of the current checkout to the file out.
//
// The test cache tracks only what the test process itself reads, not what the compiler reads.
// Build therefore opens the command's sources, so that a change there reruns the
// test. Call it from a test: reads in TestMain before m.Run are not tracked.
func Build(ctx context.Context, out string) error {
	if err := copyShared(ctx, out); err != nil {
		return fmt.Errorf("building %s: %w", command, err)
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

// copyShared updates the checkout's .cache/bin/strandline, so that all test packages share one
// link, and copies it: a later build must not change the binary of a running test.
func copyShared(ctx context.Context, out string) error {
	root, err := exec.CommandContext(ctx, "go", "list", "-f", "{{.Module.Dir}}", command).Output()
	if err != nil {
		return err
	}
	shared := filepath.Join(strings.TrimSpace(string(root)), ".cache", "bin", "strandline")
	if err := os.MkdirAll(filepath.Dir(shared), 0o755); err != nil {
		return err
	}
	building := flock.New(shared + ".lock")
	if err := building.Lock(); err != nil {
		return err
	}
	defer func() { _ = building.Unlock() }() // nothing was written
	// -w omits debugger information, which shortens the link. Fewer collections shorten every step.
	if err := run(ctx, "go", "build", "-ldflags=-w", "-toolexec=env GOGC=400", "-o", shared, command); err != nil {
		return err
	}
	// If this process wrote the copy, a concurrent fork could keep it open and make it "text file busy".
	return run(ctx, "cp", shared, out)
}

func run(ctx context.Context, program string, args ...string) error {
	if output, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, output)
	}
	return nil
}

//go:build unix

package realstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gofrs/flock"
)

// tools maps a program's name to its module under tools/ and its package.
var tools = map[string]struct{ module, pkg string }{
	"minio":        {"minio", "github.com/minio/minio"},
	"versitygw":    {"versitygw", "github.com/versity/versitygw/cmd/versitygw"},
	"seaweedfs":    {"seaweedfs", "github.com/seaweedfs/seaweedfs/weed"},
	"collector":    {"otelcol", "github.com/strandline/strandline/tools/otelcol/collector"},
	"telemetrygen": {"otelcol", "github.com/open-telemetry/opentelemetry-collector-contrib/cmd/telemetrygen"},
	"fakegcs":      {"fakegcs", "github.com/fsouza/fake-gcs-server"},
	"gofumpt":      {"lint", "mvdan.cc/gofumpt"},
	"apidiff":      {"apidiff", "golang.org/x/exp/cmd/apidiff"},
	"govulncheck":  {"vuln", "golang.org/x/vuln/cmd/govulncheck"},
	"indexdb":      {"vuln", "golang.org/x/vulndb/cmd/indexdb"},
}

// userCache is looked up at start, because some tests change HOME.
var userCache, errUserCache = os.UserCacheDir()

// keepUnused is how long a binary of other pins is kept: another clone may still need it.
const keepUnused = 30 * 24 * time.Hour

// Build returns the path of a pinned program, and builds it if the user's cache directory
// has no binary of these pins. Processes that build at once, in any clone, wait for one of them.
func Build(ctx context.Context, name string) (string, error) {
	tool, ok := tools[name]
	if !ok {
		return "", fmt.Errorf("tool %q is not pinned under tools/", name)
	}
	root, err := repoRoot()
	if err != nil {
		return "", err
	}
	module := filepath.Join(root, "tools", tool.module)
	sum, err := pins(module)
	if err != nil {
		return "", err
	}
	cache := filepath.Join(userCache, "strandline", "bin")
	if errUserCache != nil {
		cache = filepath.Join(root, ".cache", "bin")
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", fmt.Errorf("making the tools' cache: %w", err)
	}
	binary := filepath.Join(cache, name+"-"+sum)
	building := flock.New(filepath.Join(cache, name+".lock"))
	if err := building.Lock(); err != nil {
		return "", err
	}
	defer func() { _ = building.Unlock() }() // nothing was written
	// The modification time records the last use.
	if err := os.Chtimes(binary, time.Time{}, time.Now()); !errors.Is(err, fs.ErrNotExist) {
		return binary, err
	}
	if err := goBuild(ctx, module, tool.pkg, binary); err != nil {
		return "", err
	}
	return binary, dropUnused(cache, name)
}

// pins is the hash of what decides a tool's build: its module, and what a module has of
// its own code.
func pins(module string) (string, error) {
	sum := sha256.New()
	own, err := filepath.Glob(filepath.Join(module, "*", "*.go")) // sorted
	if err != nil {
		return "", err
	}
	for _, path := range append([]string{filepath.Join(module, "go.mod"), filepath.Join(module, "go.sum")}, own...) {
		text, err := os.ReadFile(path)
		if err != nil {
			return "", fmt.Errorf("reading the pins of a tool: %w", err)
		}
		sum.Write(text)
	}
	return hex.EncodeToString(sum.Sum(nil))[:16], nil
}

// goBuild writes the binary under its name only when it is whole: a build that is killed
// leaves a temporary file that the next one replaces.
func goBuild(ctx context.Context, module, pkg, binary string) error {
	partial := binary + ".partial"
	// The tag omits the xDS client from Google's storage SDK, which no tool uses.
	cmd := exec.CommandContext(ctx, "go", "build", "-mod=readonly", "-tags=disable_grpc_modules", "-ldflags=-w", "-o", partial, pkg)
	cmd.Dir = module
	// The compiler flags are the Makefile's, so that packages shared with the tests are compiled once.
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOFLAGS=-buildvcs=false -trimpath -gcflags=all=-dwarf=false", "CGO_ENABLED=0", "GOGC=400")
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("building %s in %s: %w\n%s", pkg, module, err, output.Bytes())
	}
	if err := os.Rename(partial, binary); err != nil {
		return fmt.Errorf("putting the built %s in place: %w", pkg, err)
	}
	return nil
}

// dropUnused removes the binaries of a tool that no clone has used lately: MinIO's is 150 MB.
// The caller holds the tool's lock.
func dropUnused(cache, name string) error {
	entries, err := os.ReadDir(cache)
	if err != nil {
		return err
	}
	var errs []error
	for _, entry := range entries {
		// "golangci-lint-HASH" also starts like a tool named "golangci".
		if hash, ok := strings.CutPrefix(entry.Name(), name+"-"); !ok || strings.Contains(hash, "-") {
			continue
		}
		info, err := entry.Info()
		if err == nil && time.Since(info.ModTime()) > keepUnused {
			err = os.Remove(filepath.Join(cache, entry.Name()))
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// repoRoot finds the folder with tools/ and go.mod, from the working folder up.
func repoRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for at := dir; ; {
		if _, err := os.Stat(filepath.Join(at, "tools", "minio", "go.mod")); err == nil {
			return at, nil
		}
		up := filepath.Dir(at)
		if up == at {
			return "", fmt.Errorf("no checkout of strandline above %s: the servers are built from its tools folder", dir)
		}
		at = up
	}
}

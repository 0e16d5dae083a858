//go:build unix

package azurite

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/gofrs/flock"
)

// userCache is looked up at start, because some tests change HOME.
var userCache, _ = os.UserCacheDir()

// install returns the server's script in the user's cache directory. Concurrent callers wait for one of them.
func install(ctx context.Context) (string, error) {
	pins, err := findPins()
	if err != nil {
		return "", err
	}
	lock, err := os.ReadFile(filepath.Join(pins, "package-lock.json"))
	if err != nil {
		return "", err
	}
	cache := filepath.Join(cmp.Or(userCache, os.TempDir()), "strandline")
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	installing := flock.New(filepath.Join(cache, "azurite.lock"))
	if err := installing.Lock(); err != nil {
		return "", err
	}
	defer func() { _ = installing.Unlock() }() // nothing was written
	dir := filepath.Join(cache, fmt.Sprintf("azurite-%.8x", sha256.Sum256(lock)))
	script := filepath.Join(dir, "node_modules/azurite/dist/src/blob/main.js")
	if _, err := os.Stat(script); err == nil {
		return script, nil
	}
	partial := dir + ".partial"
	if err := errors.Join(os.RemoveAll(partial), os.CopyFS(partial, os.DirFS(pins))); err != nil {
		return "", err
	}
	npm := exec.CommandContext(ctx, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
	npm.Dir = partial
	if output, err := npm.CombinedOutput(); err != nil {
		return "", fmt.Errorf("install Azurite with npm: %w\n%s", err, output)
	}
	return script, os.Rename(partial, dir)
}

func findPins() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for previous := ""; dir != previous; previous, dir = dir, filepath.Dir(dir) {
		pins := filepath.Join(dir, "tools", "azurite")
		if _, err := os.Stat(pins); err == nil {
			return pins, nil
		}
	}
	return "", errors.New("tools/azurite is not above the working directory; run this in a checkout")
}

//go:build unix

package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// openToOthers lists what other users may access in root. Unless all is set, it skips what they cannot reach.
func openToOthers(t *testing.T, root string, all bool) (paths []string) {
	t.Helper()
	stopOnError(t, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		switch {
		case os.IsNotExist(err) || path == root: // a running server deletes files
		case err != nil:
			return err
		case info.Mode()&0o007 != 0:
			paths = append(paths, path)
		case info.IsDir() && !all:
			return fs.SkipDir
		}
		return nil
	}))
	return paths
}

// It is not parallel, because it sets the process's umask.
func TestNewFilesAreClosedToOthers(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	root := filepath.Join(t.TempDir(), "a b+c")
	dir, vault := filepath.Join(root, "data"), filepath.Join(t.TempDir(), "vault")
	up := startUp(t, dir, "--shards", "1")
	cli(t, "secret\n", "append", "payroll", "--server", up.url, "--ack", "shared").want(t, exitOK)
	if _, err := os.Stat(filepath.Join(dir, "catalog.db-wal")); err != nil {
		t.Error(err)
	}
	open := openToOthers(t, root, true)
	up.end(t)
	cli(t, "", "backup", "run", "--dir", dir, "--to", "file://"+vault).want(t, exitOK)
	cli(t, "", "export", "--prefix", "payroll", "--dir", dir, "--to", filepath.Join(root, "export")).want(t, exitOK)
	stopOnError(t, os.Chmod(filepath.Join(dir, "catalog.db-turnstile"), 0o644)) // as earlier releases left it
	cli(t, "", "rebuild", "--dir", dir, "--yes", "--assume-stopped").want(t, exitOK)
	open = append(open, openToOthers(t, root, true)...)
	if open = append(open, openToOthers(t, filepath.Dir(vault), true)...); len(open) > 0 {
		t.Errorf("open to other users: %q", open)
	}
}

func TestServersCloseExistingData(t *testing.T) {
	root := t.TempDir()
	one, bucket, writer := filepath.Join(root, "one"), filepath.Join(root, "bucket"), filepath.Join(root, "writer")
	apart := []string{"--store", "standard=file://" + bucket, "--catalog", "sqlite://" + filepath.Join(root, "catalog.db")}
	start := func(args ...string) { serve(t, with(args, "--http", "127.0.0.1:0")...).end(t) }
	startAll := func() {
		start("up", "--dir", one)
		start(with([]string{"up", "--dir", writer}, apart...)...)
	}
	openAll := func() {
		stopOnError(t, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
			if err != nil {
				return err
			}
			return os.Chmod(path, info.Mode()|0o005)
		}))
	}
	startAll()
	openAll()
	startAll()
	if open := openToOthers(t, root, false); len(open) > 0 {
		t.Errorf("open to other users: %q", open)
	}
	for _, command := range []string{"reader", "auditor"} {
		openAll()
		start(command, "--dir", one)
		info, err := os.Stat(one)
		stopOnError(t, err)
		if info.Mode().Perm()&0o007 != 0 {
			t.Errorf("%s left the data directory at %v", command, info.Mode())
		}
	}
}

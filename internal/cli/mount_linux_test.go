package cli

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// mountSmall mounts a small file system of its own for a test.
func mountSmall(t *testing.T, size string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("needs root")
	}
	dir := t.TempDir()
	err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size="+size)
	if errors.Is(err, os.ErrPermission) {
		t.Skipf("cannot mount a tmpfs: %v; run this test as root, or under `unshare -rm`", err)
	}
	stopOnError(t, err)
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func remountReadOnly(dir string) error {
	return unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, "")
}

func resizeMount(dir, size string) error {
	return unix.Mount("", dir, "", unix.MS_REMOUNT, "size="+size)
}

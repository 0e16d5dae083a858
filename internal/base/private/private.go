package private

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// The modes of new files and directories. The umask may restrict them further.
const (
	FileMode fs.FileMode = 0o640
	DirMode  fs.FileMode = 0o750
)

// others are the permissions of users who are neither the owner nor in the group.
const others fs.FileMode = 0o007

// Restrict removes other users' access to a file, or to a directory and so to all that is in it.
// It changes no other permission. A missing path is not an error.
func Restrict(path string) error {
	info, err := os.Stat(path)
	if err == nil && info.Mode()&others != 0 {
		err = os.Chmod(path, info.Mode()&^others)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// RestrictDir is Restrict for a directory that a user named, which may be /tmp or a home directory.
// It restricts the entries that are ours, and the directory itself only if it has no others.
func RestrictDir(dir string, ours func(path string) bool) error {
	info, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if info.Mode()&others == 0 {
		return nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var errs []error
	shared := info.Mode()&fs.ModeSticky != 0
	for _, entry := range entries {
		switch path := filepath.Join(dir, entry.Name()); {
		case entry.Name() == "lost+found":
		case ours(path):
			errs = append(errs, Restrict(path))
		default:
			shared = true
		}
	}
	// Either step is enough. The root of a mounted volume, for example, often belongs to another user.
	if !shared && Restrict(dir) == nil {
		return nil
	}
	return errors.Join(errs...)
}

package node

import (
	"os"

	"github.com/gofrs/flock"
)

// DirLock returns the advisory lock of a directory, without taking it.
func DirLock(path string) *flock.Flock { return flock.New(path, flock.SetFlag(os.O_RDONLY)) }

// shareDir ignores failures. Without the lock, a rebuild relies on its other evidence.
func shareDir(path string) (release func() error) {
	lock := DirLock(path)
	_, _ = lock.TryRLock()
	return lock.Unlock
}

func dirIsShared(path string) bool {
	lock := DirLock(path)
	locked, err := lock.TryLock()
	if err != nil {
		return false
	}
	_ = lock.Unlock() // nothing was written
	return !locked
}

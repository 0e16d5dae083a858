//go:build unix

package node

import (
	"errors"
	"syscall"
)

// shareDir ignores failures. Without the lock, a rebuild relies on its other evidence.
func shareDir(path string) (release func() error) {
	lock, err := OpenDirLock(path)
	if err != nil {
		return func() error { return nil }
	}
	_ = lock.TryShared()
	return lock.Release
}

func dirIsShared(path string) bool {
	lock, err := OpenDirLock(path)
	if err != nil {
		return false
	}
	err = lock.TryExclusive()
	_ = lock.Release() // nothing was written
	return errors.Is(err, syscall.EWOULDBLOCK)
}

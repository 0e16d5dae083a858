//go:build unix

package node

import (
	"errors"
	"os"
	"syscall"
)

// lockDir takes a lock without waiting. The result releases it, and is never nil.
func lockDir(path string, how int) (release func() error, _ error) {
	dir, err := os.Open(path)
	if err != nil {
		return func() error { return nil }, err
	}
	release = func() error {
		_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_UN) // a child process that is being started shares the descriptor
		return dir.Close()
	}
	return release, syscall.Flock(int(dir.Fd()), how|syscall.LOCK_NB)
}

func shareDir(path string) (release func() error) {
	release, _ = lockDir(path, syscall.LOCK_SH) // without the lock, a rebuild relies on its other evidence
	return release
}

func dirIsShared(path string) bool {
	release, err := lockDir(path, syscall.LOCK_EX)
	_ = release() // nothing was written
	return errors.Is(err, syscall.EWOULDBLOCK)
}

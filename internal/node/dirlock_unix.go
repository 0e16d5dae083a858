//go:build unix

package node

import (
	"os"
	"syscall"
)

// DirLock is an advisory lock on a directory. Taking it never waits: the error is
// syscall.EWOULDBLOCK if another holder conflicts.
type DirLock struct{ dir *os.File }

// OpenDirLock does not take the lock.
func OpenDirLock(path string) (DirLock, error) {
	dir, err := os.Open(path)
	return DirLock{dir}, err
}

// TryShared takes the lock in shared mode, or converts it.
func (l DirLock) TryShared() error { return l.flock(syscall.LOCK_SH) }

// TryExclusive takes the lock in exclusive mode, or converts it.
func (l DirLock) TryExclusive() error { return l.flock(syscall.LOCK_EX) }

// Release unlocks and closes the directory.
func (l DirLock) Release() error {
	_ = l.flock(syscall.LOCK_UN) // a child process that is being started shares the descriptor
	return l.dir.Close()
}

func (l DirLock) flock(how int) error { return syscall.Flock(int(l.dir.Fd()), how|syscall.LOCK_NB) }

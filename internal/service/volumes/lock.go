//go:build unix

package volumes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// dirLock is held shared by every writer on a data directory, and exclusively by the one that checks it.
type dirLock struct {
	dir   *os.File
	first bool // no other process had the directory
}

func lockDir(ctx context.Context, path string) (*dirLock, error) {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return nil, fmt.Errorf("create the data directory: %w", err)
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open the data directory: %w", err)
	}
	l := &dirLock{dir: dir}
	l.first = !errors.Is(l.flock(syscall.LOCK_EX), syscall.EWOULDBLOCK)
	// Any other error means that directories cannot be locked here. Then last fails too.
	for errors.Is(l.flock(syscall.LOCK_SH), syscall.EWOULDBLOCK) {
		if err := wakeup.Wait(ctx, 20*time.Millisecond); err != nil {
			l.release()
			return nil, err
		}
	}
	return l, nil
}

// last reports whether no other process has the directory, and then keeps them out until release.
func (l *dirLock) last() bool { return l.flock(syscall.LOCK_EX) == nil }

func (l *dirLock) release() {
	_ = l.flock(syscall.LOCK_UN) // a child process that is being started shares the descriptor
	_ = l.dir.Close()            // nothing was written
}

func (l *dirLock) flock(how int) error { return syscall.Flock(int(l.dir.Fd()), how|syscall.LOCK_NB) }

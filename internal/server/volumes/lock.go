//go:build unix

package volumes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/strandline/strandline/internal/base/private"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/node"
)

// dirLock is held shared by every writer on a data directory, and exclusively by the one that checks it.
type dirLock struct {
	dir   node.DirLock
	first bool // no other process had the directory
}

func lockDir(ctx context.Context, path string) (*dirLock, error) {
	if err := os.MkdirAll(path, private.DirMode); err != nil {
		return nil, fmt.Errorf("create the data directory: %w", err)
	}
	dir, err := node.OpenDirLock(path)
	if err != nil {
		return nil, fmt.Errorf("open the data directory: %w", err)
	}
	l := &dirLock{dir: dir}
	l.first = !errors.Is(dir.TryExclusive(), syscall.EWOULDBLOCK)
	// Any other error means that directories cannot be locked here. Then last fails too.
	for errors.Is(dir.TryShared(), syscall.EWOULDBLOCK) {
		if err := wakeup.Wait(ctx, 20*time.Millisecond); err != nil {
			l.release()
			return nil, err
		}
	}
	return l, nil
}

// last reports whether no other process has the directory, and then keeps them out until release.
func (l *dirLock) last() bool { return l.dir.TryExclusive() == nil }

func (l *dirLock) release() {
	_ = l.dir.Release() // nothing was written
}

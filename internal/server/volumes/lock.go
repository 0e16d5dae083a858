//go:build unix

package volumes

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/gofrs/flock"

	"github.com/strandline/strandline/internal/base/private"
	"github.com/strandline/strandline/internal/node"
)

// dirLock is held shared by every writer on a data directory, and exclusively by the one that checks it.
type dirLock struct {
	dir   *flock.Flock
	first bool // no other process had the directory
}

func lockDir(ctx context.Context, path string) (*dirLock, error) {
	if err := os.MkdirAll(path, private.DirMode); err != nil {
		return nil, fmt.Errorf("create the data directory: %w", err)
	}
	l := &dirLock{dir: node.DirLock(path)}
	// An error means that directories cannot be locked here. Then last fails too.
	alone, err := l.dir.TryLock()
	l.first = alone || err != nil
	// This converts the exclusive lock, so that no other process can also be first.
	if shared, _ := l.dir.TryRLockContext(ctx, 20*time.Millisecond); !shared && ctx.Err() != nil {
		l.release()
		return nil, context.Cause(ctx)
	}
	return l, nil
}

// last reports whether no other process has the directory, and then keeps them out until release.
func (l *dirLock) last() bool {
	// After a conversion, TryLock would report the exclusive lock as still held.
	if err := l.dir.Unlock(); err != nil {
		return false
	}
	alone, _ := l.dir.TryLock() // false after an error
	return alone
}

func (l *dirLock) release() {
	_ = l.dir.Unlock() // nothing was written
}

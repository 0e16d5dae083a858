//go:build unix

package instance

import (
	"fmt"
	"io"

	"github.com/strandline/strandline/internal/base/private"
)

// lockFile keeps a second instance out of the directory. The lock dies with the
// process; the file stays, since removing it would let two processes lock two files.
func lockFile(path string) (io.Closer, error) {
	lock := private.LockFile(path)
	locked, err := lock.TryLock()
	if err != nil {
		return nil, fmt.Errorf("the cache's lock: %w", err)
	}
	if !locked {
		return nil, fmt.Errorf("%w: %s is locked by another process; each instance needs its own --cache-dir", ErrLocked, path)
	}
	return lock, nil
}

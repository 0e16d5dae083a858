//go:build unix

package instance

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/strandline/strandline/internal/base/private"
)

// lockFile keeps a second instance out of the directory. The lock dies with the
// process; the file stays, since removing it would let two processes lock two files.
func lockFile(path string) (io.Closer, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, private.FileMode)
	if err != nil {
		return nil, fmt.Errorf("the cache's lock: %w", err)
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) //nolint:gosec // a file descriptor
	if err == nil {
		return f, nil
	}
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = fmt.Errorf("%w: %s is locked by another process; each instance needs its own --cache-dir", ErrLocked, path)
	}
	return nil, errors.Join(err, f.Close())
}

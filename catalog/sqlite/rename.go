package sqlite

import (
	"errors"
	"fmt"
	"os"
)

// Rename gives a catalog file and its write-ahead log a new path, without reading them. It
// reports whether there was anything to rename. Processes that have the file open fail from then on.
func Rename(path, to string) (found bool, err error) {
	if _, err := os.Lstat(to); err == nil {
		return false, fmt.Errorf("rename the catalog to %s: %w", to, os.ErrExist)
	}
	for _, suffix := range []string{"", "-wal", "-shm", "-journal"} {
		switch err := os.Rename(path+suffix, to+suffix); {
		case err == nil:
			found = true
		case !errors.Is(err, os.ErrNotExist):
			return found, fmt.Errorf("rename the catalog: %w", err)
		}
	}
	return found, nil
}

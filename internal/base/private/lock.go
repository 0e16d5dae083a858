package private

import (
	"os"

	"github.com/gofrs/flock"
)

// LockFile returns the advisory lock of a file, which is created when the lock is first taken.
// It is opened for writing, because NFS requires that for an exclusive lock.
func LockFile(path string) *flock.Flock {
	return flock.New(path, flock.SetFlag(os.O_CREATE|os.O_RDWR), flock.SetPermissions(FileMode))
}

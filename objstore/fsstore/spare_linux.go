package fsstore

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/strandline/strandline/internal/base/private"
)

func createUnnamed(dir string) (*os.File, error) {
	f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_WRONLY, private.FileMode)
	if err != nil {
		return nil, err
	}
	return f, lockTemp(f)
}

// nameFile returns a second handle of f, which shares its lock.
func nameFile(f *os.File, path string) (*os.File, error) {
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	named := os.NewFile(uintptr(fd), path)
	if err := unix.Linkat(unix.AT_FDCWD, fmt.Sprint("/proc/self/fd/", fd), unix.AT_FDCWD, path, unix.AT_SYMLINK_FOLLOW); err != nil {
		closeTemp(named)
		return nil, err
	}
	return named, nil
}

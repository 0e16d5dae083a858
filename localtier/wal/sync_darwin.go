package wal

import (
	"os"
	"syscall"
)

// syncData reaches the medium only if full is set: File.Sync is F_FULLFSYNC
// here, plain fsync leaves the bytes in the drive's cache.
func syncData(f *os.File, full, _ bool) error {
	if full {
		return f.Sync()
	}
	return os.NewSyscallError("fsync", syscall.Fsync(int(f.Fd())))
}

func syncFile(f *os.File, full bool) error { return syncData(f, full, false) }

func startWrite(*os.File, int64, int64) {}

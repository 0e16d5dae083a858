package wal

import (
	"sync/atomic"
	"syscall"
	_ "unsafe" // for go:linkname
)

// syncsInFlight counts the fdatasync calls of all logs in the process.
var syncsInFlight atomic.Int32

// fdatasync lets other goroutines run while several shards wait for the disk.
//
// An ordinary system call keeps one of the GOMAXPROCS processors until the runtime's monitor
// notices, which can take 10 ms. Syncs are usually shorter, so a few busy shards would hold every
// processor while the cores are idle. A lone sync keeps its processor, which saves a thread wake-up.
func fdatasync(fd uintptr) error {
	defer syncsInFlight.Add(-1)
	if syncsInFlight.Add(1) == 1 {
		return syscall.Fdatasync(int(fd))
	}
	if errno := fdatasyncWithoutProcessor(fd); errno != 0 {
		return errno
	}
	return nil
}

// fdatasyncWithoutProcessor must not grow the stack or call the race detector during the call.
//
//go:nosplit
//go:norace
func fdatasyncWithoutProcessor(fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall(syscall.SYS_FDATASYNC, fd, 0, 0)
	exitsyscall()
	return errno
}

// The runtime keeps these two functions available to other modules (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

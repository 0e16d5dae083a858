package wal

import (
	"runtime"
	"sync/atomic"
	"syscall"
)

// syncsInFlight counts the fdatasync calls of all logs in the process.
var syncsInFlight atomic.Int32

// fdatasync lets other goroutines run while the log waits for the disk.
//
// An ordinary system call keeps one of the GOMAXPROCS processors until the runtime's monitor
// notices, which can take 10 ms. Syncs are usually shorter, so a few busy shards would hold every
// processor while the cores are idle. A lone sync of a log that is not busy keeps its processor,
// which saves a thread wake-up, unless it is the only one: no append could then join the next sync.
func fdatasync(fd uintptr, busy bool) error {
	defer syncsInFlight.Add(-1)
	if syncsInFlight.Add(1) == 1 && !busy && runtime.GOMAXPROCS(0) > 1 {
		return syscall.Fdatasync(int(fd))
	}
	if errno := fdatasyncWithoutProcessor(fd); errno != 0 {
		return errno
	}
	return nil
}

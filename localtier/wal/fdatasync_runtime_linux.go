//go:build gc && !go1.27 && !nolinkname

package wal

import (
	"syscall"
	_ "unsafe" // for go:linkname
)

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
// docs/internals/decisions/0019-fdatasync.md says how to allow another Go version.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

//go:build gc && !go1.27 && !nolinkname

package wal

import (
	"syscall"
	"unsafe"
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

// awaitEvents fills events, unless it is interrupted. It has the rules of fdatasyncWithoutProcessor.
//
//go:nosplit
//go:norace
func awaitEvents(queue uintptr, events []aioEvent) (int, syscall.Errno) {
	n := uintptr(len(events))
	entersyscallblock()
	got, _, errno := syscall.RawSyscall6(syscall.SYS_IO_GETEVENTS, queue, n, n, uintptr(unsafe.Pointer(unsafe.SliceData(events))), 0, 0)
	exitsyscall()
	return int(got), errno
}

// The runtime keeps these two functions available to other modules (go.dev/issue/67401).
// docs/internals/decisions/0019-fdatasync.md says how to allow another Go version.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

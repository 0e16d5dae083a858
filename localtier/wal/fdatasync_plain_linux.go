//go:build !gc || go1.27 || nolinkname

package wal

import (
	"syscall"
	"unsafe"
)

// fdatasyncWithoutProcessor is an ordinary system call on a Go runtime that has not been tested.
func fdatasyncWithoutProcessor(fd uintptr) syscall.Errno {
	_, _, errno := syscall.Syscall(syscall.SYS_FDATASYNC, fd, 0, 0)
	return errno
}

// awaitEvents fills events, unless it is interrupted.
func awaitEvents(queue uintptr, events []aioEvent) (int, syscall.Errno) {
	n := uintptr(len(events))
	got, _, errno := syscall.Syscall6(syscall.SYS_IO_GETEVENTS, queue, n, n, uintptr(unsafe.Pointer(unsafe.SliceData(events))), 0, 0)
	return int(got), errno
}

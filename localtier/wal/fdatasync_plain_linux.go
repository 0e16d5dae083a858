//go:build !gc || go1.27 || nolinkname

package wal

import "syscall"

// fdatasyncWithoutProcessor is an ordinary system call on a Go runtime that has not been tested.
func fdatasyncWithoutProcessor(fd uintptr) syscall.Errno {
	_, _, errno := syscall.Syscall(syscall.SYS_FDATASYNC, fd, 0, 0)
	return errno
}

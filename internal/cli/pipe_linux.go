package cli

import (
	"os"

	"golang.org/x/sys/unix"
)

func pipeHasData(pipe *os.File) bool {
	n, err := unix.IoctlGetInt(int(pipe.Fd()), unix.TIOCINQ)
	return err == nil && n != 0
}

// growPipe lets the two ends of a pipe work for longer without waiting for each other. It does nothing
// to another kind of file, or beyond the user's limits.
func growPipe(pipe *os.File) {
	const size = 1 << 20 // the default of fs.pipe-max-size
	conn, err := pipe.SyscallConn()
	if err != nil {
		return
	}
	_ = conn.Control(func(fd uintptr) {
		if current, err := unix.FcntlInt(fd, unix.F_GETPIPE_SZ, 0); err == nil && current < size {
			_, _ = unix.FcntlInt(fd, unix.F_SETPIPE_SZ, size)
		}
	})
}

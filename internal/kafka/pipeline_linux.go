package kafka

import (
	"net"

	"golang.org/x/sys/unix"
)

// unreadBytes returns how much input the kernel has for a socket, or 0 if that is unknown.
func unreadBytes(socket net.Conn) (n int64) {
	tcp, ok := socket.(*net.TCPConn)
	if !ok {
		return 0
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // the next read reports a closed socket
			if unread, err := unix.IoctlGetUint32(int(fd), unix.SIOCINQ); err == nil {
				n = int64(unread)
			}
		})
	}
	return n
}

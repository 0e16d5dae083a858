package httpapi

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// awaitDelivery waits until the peer has received all that was written, or is gone.
func awaitDelivery(socket *net.TCPConn, limit time.Duration) {
	const poll = 10 * time.Millisecond
	for end := time.Now().Add(limit); hasUndelivered(socket) && time.Now().Before(end); {
		time.Sleep(poll)
	}
}

func hasUndelivered(socket *net.TCPConn) (pending bool) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) {
		if _, err := unix.Getpeername(int(fd)); err != nil {
			return // the peer has reset the connection
		}
		queued, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		pending = err == nil && queued > 0
	})
	return err == nil && pending
}

// setCork makes a socket hold back partial packets, or sends them. It fails only for a closed socket.
func setCork(socket *net.TCPConn, hold bool) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return
	}
	value := 0
	if hold {
		value = 1
	}
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, value) })
}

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

package relay

import (
	"crypto/tls"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// minCorkedBytes are two TLS records.
const minCorkedBytes = 32 << 10

// cork lets the TLS records of a large message share packets until uncork is called.
// Otherwise each record is sent on its own, and wakes the receiver.
func cork(conn net.Conn, bytes int) (uncork func()) {
	secured, ok := conn.(*tls.Conn)
	if !ok || bytes < minCorkedBytes {
		return func() {}
	}
	setCork(secured.NetConn(), 1)
	return func() { setCork(secured.NetConn(), 0) }
}

// setCork ignores errors, because the next write reports a closed socket.
func setCork(conn net.Conn, value int) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, value) })
}

package relay

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// lostInARow is more than congestion usually drops.
const lostInARow = 3

// unacknowledgedFor returns the age of the last acknowledgement if packets keep being lost, and otherwise 0.
func unacknowledgedFor(tcp *net.TCPConn) time.Duration {
	info := tcpInfo(tcp)
	if max(info.Retransmits, info.Probes) < lostInARow {
		return 0
	}
	return time.Duration(info.Last_ack_recv) * time.Millisecond
}

// setupState returns the age of a connection on which nothing was sent yet, including its time in
// the listener's backlog, and whether the other end has closed it.
func setupState(conn net.Conn) (age time.Duration, closed bool) {
	info := tcpInfo(conn)
	closed = info.State == unix.BPF_TCP_CLOSE_WAIT || info.State == unix.BPF_TCP_CLOSE
	return time.Duration(info.Last_data_sent) * time.Millisecond, closed
}

// tcpInfo returns the zero value unless conn is an open TCP socket.
func tcpInfo(conn net.Conn) (info unix.TCPInfo) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return info
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return info
	}
	_ = raw.Control(func(fd uintptr) { // the next read reports a closed socket
		if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = *got
		}
	})
	return info
}

package cluster

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// dropPackets sets whether the kernel discards the packets that arrive for one of this process's sockets.
func dropPackets(socket syscall.Conn, drop bool) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	keep := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K} // K is the number of bytes to keep
	if !drop {
		keep.K = ^uint32(0)
	}
	var refused error
	err = raw.Control(func(fd uintptr) {
		refused = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &keep})
	})
	return errors.Join(err, refused)
}

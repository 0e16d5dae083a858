package cli

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// limitUnacked closes a connection whose data stays unacknowledged. The default is 15 minutes.
func limitUnacked(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// Some sandboxes lack the option. Each call's own deadline still applies there.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(peerSilence.Milliseconds()))
	})
}

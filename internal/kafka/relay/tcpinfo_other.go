//go:build !linux

package relay

import (
	"net"
	"time"
)

// unacknowledgedFor is unknown here, so the client's own timeout ends a silent hop with data in flight.
func unacknowledgedFor(*net.TCPConn) time.Duration { return 0 }

// setupState is unknown here, so the time in the listener's backlog does not count.
func setupState(net.Conn) (age time.Duration, closed bool) { return 0, false }

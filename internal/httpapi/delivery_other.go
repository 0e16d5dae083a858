//go:build !linux

package httpapi

import (
	"net"
	"time"
)

// awaitDelivery gives the peer a moment to receive what was written. Only Linux is asked how much is left.
func awaitDelivery(_ *net.TCPConn, limit time.Duration) { time.Sleep(min(limit, time.Second)) }

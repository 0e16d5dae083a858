//go:build !linux

package httpapi

import (
	"net"
	"time"
)

// awaitDelivery gives the peer a moment to receive what was written. Only Linux is asked how much is left.
func awaitDelivery(_ *net.TCPConn, limit time.Duration) { time.Sleep(min(limit, time.Second)) }

// setCork does nothing, because only Linux has that option.
func setCork(*net.TCPConn, bool) {}

//go:build !linux

package kafka

import "net"

// unreadBytes is unknown here, so only the requests in the read buffer share a verification.
func unreadBytes(net.Conn) int64 { return 0 }

//go:build !linux

package relay

import "net"

// cork needs Linux. Elsewhere, each TLS record is sent on its own.
func cork(net.Conn, int) (uncork func()) { return func() {} }

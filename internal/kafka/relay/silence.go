package relay

import (
	"context"
	"net"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// A network can drop a hop's packets while both writers are healthy. Keepalive notices that on an idle
// hop, and awaitSilence on one with data in flight. TCP_USER_TIMEOUT cannot replace it, because that
// also closes a hop whose owner has merely stopped reading under backpressure.
const (
	hopSilence   = 3 * time.Second
	silenceEvery = time.Second
)

// tcpOf returns nil unless there is a TCP socket below conn.
func tcpOf(conn net.Conn) *net.TCPConn {
	tcp, _ := socketOf(conn).(*net.TCPConn)
	return tcp
}

// keepAlive closes an idle hop after four intervals without a packet.
func keepAlive(conn net.Conn, every time.Duration) {
	if tcp := tcpOf(conn); tcp != nil {
		// Where the options are missing, the timeouts of the client and the listener still apply.
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 2 * every, Interval: every, Count: 2})
	}
}

// awaitSilence returns when ctx ends, or the other host has stopped acknowledging what is sent.
func awaitSilence(ctx context.Context, conn net.Conn) {
	tcp := tcpOf(conn)
	wakeup.Poll{Every: silenceEvery}.Run(ctx, func(context.Context) error {
		if tcp != nil && unacknowledgedFor(tcp) >= hopSilence {
			return wakeup.ErrStop
		}
		return nil
	})
}

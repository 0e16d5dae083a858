package relay

import (
	"io"
	"net"
	"time"
)

// These rules apply to every Kafka client, whether an entry or the listener holds its connection.

const lingerTime = 500 * time.Millisecond

// TransferTime limits reading a request or writing a response, because both hold memory.
func TransferTime(bytes int) time.Duration { return time.Duration(30+bytes>>20) * time.Second }

// Linger ends a connection's output, and discards its input for a moment. Closing a socket with
// unread input resets it, and the client may then lose the last responses.
func Linger(conn net.Conn) {
	if closeWrite(conn) != nil {
		return
	}
	socket := socketOf(conn) // TLS reads nothing more after an error
	_ = socket.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.Copy(io.Discard, socket)
}

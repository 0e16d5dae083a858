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

// DrainTime is how long a client's last requests may take to reach an owner that is ending its session.
// Together with the poll for changed passwords, it must stay below the 5 seconds promised for a revocation.
func DrainTime(throughBucket bool) time.Duration {
	if throughBucket {
		return 2*time.Second + uploadTimeout
	}
	return 2 * time.Second
}

// EndOutput tells the client that no more responses follow. Its requests can still be read.
func EndOutput(conn net.Conn) error {
	if link, ok := conn.(*Link); ok && link.UsesBucket() {
		return link.sender.closeWrite()
	}
	return closeWrite(conn)
}

package relay

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"
)

const (
	// sizeBytes start every frame, and give the length of the rest.
	sizeBytes = 4
	// idleBytes is the buffer that each direction of a connection always has.
	idleBytes = 4 << 10
	// stallTime limits a pause within a large message, as at the Kafka listener.
	stallTime = 10 * time.Second
)

var errNegativeSize = errors.New("a message has a negative size; check that the client speaks Kafka's protocol, and agrees with the listener about TLS")

func sizeOf(frame []byte) int { return int(int32(binary.BigEndian.Uint32(frame))) }

// frameReader reads one direction of a connection.
type frameReader struct {
	*bufio.Reader
	conn   net.Conn
	memory *linkMemory
}

func (ls *Links) newFrameReader(conn net.Conn) *frameReader {
	return &frameReader{bufio.NewReaderSize(conn, idleBytes), conn, &ls.memory}
}

func (r *frameReader) interrupt() { _ = r.conn.SetReadDeadline(time.Now()) }

// peekSize waits for the next frame, and leaves all of it unread.
func (r *frameReader) peekSize() (int, error) {
	prefix, err := r.Peek(sizeBytes)
	if err != nil {
		return 0, err
	}
	return sizeOf(prefix), nil
}

func (r *frameReader) buffered() []byte {
	b, _ := r.Peek(r.Buffered()) // cannot fail
	return b
}

// peekRun returns the length and number of the next Kafka frames that can share a write. A frame that has
// not fully arrived is sent alone, so that the frames before it neither wait for it nor fail with it.
func (r *frameReader) peekRun() (n, frames int) {
	for b := r.buffered(); n+sizeBytes <= len(b) && sizeOf(b[n:]) >= 0; frames++ {
		end := n + sizeBytes + sizeOf(b[n:])
		if frames > 0 && end > len(b) {
			break
		}
		n = end
	}
	return n, frames
}

// copyTo passes on n bytes as they arrive. Without memory for a chunk, it only needs more system calls.
func (r *frameReader) copyTo(w io.Writer, n int) error {
	for n > 0 {
		if _, err := r.Peek(1); err != nil {
			return err
		}
		if n > idleBytes && r.Buffered() >= idleBytes/4 {
			if chunk := r.memory.borrowChunk(); chunk != nil {
				defer r.memory.returnChunk(chunk)
				return r.copyChunks(w, n, chunk[:])
			}
		}
		written, err := w.Write(r.buffered()[:min(n, r.Buffered())])
		if err != nil {
			return err
		}
		_, _ = r.Discard(written) // they are buffered
		n -= written
	}
	return nil
}

// copyChunks stops reading from a sender that stalls, which would otherwise keep the chunk.
// The owner limits the time of a whole request, but may not have seen its start yet.
func (r *frameReader) copyChunks(w io.Writer, n int, chunk []byte) error {
	stalled := time.AfterFunc(stallTime, r.interrupt)
	defer stalled.Stop()
	have, _ := r.Read(chunk) // empties the buffer
	for n > 0 {
		read, err := io.ReadAtLeast(r, chunk[have:min(n, len(chunk))], 1)
		stalled.Stop() // a slow receiver is not the sender's fault
		if err != nil {
			return err
		}
		have += read
		if _, err := w.Write(chunk[:have]); err != nil {
			return err
		}
		n -= have
		have = 0
		stalled.Reset(stallTime)
	}
	return nil
}

// closeWrite ends the output of a connection, or all of it if it cannot be half closed.
func closeWrite(conn net.Conn) error {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return conn.Close()
}

// closeSocket does not block, as closing TLS can.
func closeSocket(conn net.Conn) { _ = socketOf(conn).Close() } // it may be closed already

func socketOf(conn net.Conn) net.Conn {
	if secured, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return secured.NetConn()
	}
	return conn
}

package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
)

// ServeFlag precedes the arguments of Serve. A program that opens network peers must handle it.
const ServeFlag = "-serve"

// Serve runs one of the servers that are compiled into this program, until the process is killed.
func Serve(name, dir, address string) error {
	switch name {
	case bareHTTPName:
		return serveBareHTTP(address)
	case syncingHTTPName:
		return serveSyncingHTTP(dir, address)
	case jetServerName:
		return serveJetStream(dir, address)
	}
	return fmt.Errorf("%w: %q", ErrUnknown, name)
}

func serveCommand(name string) func(dir string, address *net.TCPAddr, o Options) *exec.Cmd {
	return func(dir string, address *net.TCPAddr, _ Options) *exec.Cmd {
		return exec.Command("/proc/self/exe", ServeFlag, name, dir, address.String())
	}
}

// protocol is how to start a server and call it. All clients write to a TCP connection directly
// and parse only what they check, because a client library would compete with the server for CPU.
type protocol struct {
	command func(dir string, address *net.TCPAddr, o Options) *exec.Cmd
	// greet prepares a new connection. It fails until the server is ready.
	greet func(c *conn) error
	// send returns once all records are acknowledged.
	send func(c *conn, recs [][]byte) error
	read func(c *conn, sink Sink) error
}

// conn is a connection that one goroutine uses.
type conn struct {
	net.Conn
	in  *bufio.Reader
	out []byte // the request being built
}

const (
	ackBufferBytes  = 4 << 10
	readBufferBytes = 2 << 20 // holds the largest record
)

func (c *conn) flush() error {
	_, err := c.Write(c.out)
	c.out = c.out[:0]
	return err
}

// line returns the next line without its CRLF. It is valid until the next read.
func (c *conn) line() ([]byte, error) {
	b, err := c.in.ReadSlice('\n')
	return b[:max(len(b)-2, 0)], err
}

// next returns the next n bytes, which are valid until the next read.
func (c *conn) next(n int) ([]byte, error) {
	b, err := c.in.Peek(n)
	if err == nil {
		_, err = c.in.Discard(n)
	}
	return b, err
}

// serverLog is a running server.
type serverLog struct {
	protocol
	*child.Process
	address string

	mu    sync.Mutex
	conns []*conn
}

func (p protocol) open(dir string, o Options) (Log, error) {
	address, err := child.ReserveAddress()
	if err = errors.Join(err, os.MkdirAll(dir, 0o755)); err != nil {
		return nil, err
	}
	cmd := p.command(dir, address, o)
	process, err := child.Launch(cmd.Path, filepath.Join(dir, "server.log"), cmd)
	if err != nil {
		return nil, err
	}
	l := &serverLog{protocol: p, Process: process, address: address.String()}
	if err := child.Poll(context.Background(), time.Minute, "wait for "+cmd.Path, func() (bool, error) {
		if process.Ended() {
			return false, child.FatalError{Cause: &child.EndedError{Process: process}}
		}
		_, err := l.dial(ackBufferBytes)
		return err == nil, err
	}); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// dial opens a connection, which Close closes.
func (l *serverLog) dial(bufferBytes int) (*conn, error) {
	socket, err := net.Dial("tcp", l.address)
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: socket, in: bufio.NewReaderSize(socket, bufferBytes)}
	l.mu.Lock()
	l.conns = append(l.conns, c)
	l.mu.Unlock()
	return c, l.greet(c)
}

func (l *serverLog) Producer(int) func(rec []byte) error {
	send, recs := l.BatchProducer(), make([][]byte, 1)
	return func(rec []byte) error {
		recs[0] = rec
		return send(recs)
	}
}

func (l *serverLog) BatchProducer() func(recs [][]byte) error {
	c, err := l.dial(ackBufferBytes)
	return func(recs [][]byte) error {
		if err != nil {
			return err
		}
		return l.send(c, recs)
	}
}

func (l *serverLog) Read(sink Sink) error {
	c, err := l.dial(readBufferBytes)
	if err != nil {
		return err
	}
	return l.read(c, sink)
}

// Close kills the server, since its data is about to be deleted.
func (l *serverLog) Close() error {
	err := l.Kill()
	for _, c := range l.conns {
		err = errors.Join(err, c.Close())
	}
	return err
}

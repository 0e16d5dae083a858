package peer

import (
	"fmt"
	"net"
	"os/exec"
	"strconv"
)

var redisStreams = Peer{
	Name: "redis", Role: Rival, Network: true, Reads: true,
	Note: "redis-server from the PATH with appendfsync always, and without snapshots or log rewrites; one stream. A batch is pipelined XADDs. The read is XRANGE in pages of " + rangeRows + ", from memory",
	Open: protocol{command: redisCommand, greet: ping, send: xadd, read: xrange}.open,
}

// rangeRows is the page size of XRANGE.
const rangeRows = "1000"

func redisCommand(dir string, address *net.TCPAddr, _ Options) *exec.Cmd {
	return exec.Command("redis-server", "--bind", address.IP.String(), "--port", strconv.Itoa(address.Port), "--dir", dir,
		"--logfile", "server.log", "--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")
}

func ping(c *conn) error {
	c.out = append(c.out, "PING\r\n"...)
	if err := c.flush(); err != nil {
		return err
	}
	line, err := c.line()
	if err == nil && string(line) != "+PONG" {
		err = fmt.Errorf("redis returned %q", line)
	}
	return err
}

func xadd(c *conn, recs [][]byte) error {
	for _, rec := range recs {
		c.out = append(c.out, "*5\r\n$4\r\nXADD\r\n$3\r\nlog\r\n$1\r\n*\r\n$1\r\np\r\n$"...)
		c.out = append(strconv.AppendInt(c.out, int64(len(rec)), 10), "\r\n"...)
		c.out = append(append(c.out, rec...), "\r\n"...)
	}
	r := reply{conn: c, err: c.flush()}
	for range recs {
		r.bulk() // the entry's ID
	}
	return r.err
}

func xrange(c *conn, sink Sink) error {
	for start := []byte("-"); ; {
		c.out = fmt.Appendf(c.out, "XRANGE log %s + COUNT %s\r\n", start, rangeRows)
		r := reply{conn: c, err: c.flush()}
		entries := r.length('*')
		if entries == 0 {
			return r.err
		}
		for range entries { // each is [id, [field, value]]
			r.length('*')
			start = append(append(start[:0], '('), r.bulk()...)
			r.length('*')
			r.bulk()
			value := r.bulk()
			if r.err != nil {
				return r.err
			}
			if err := sink(value); err != nil {
				return err
			}
		}
	}
}

// reply parses RESP. After the first error its methods return nothing.
type reply struct {
	conn *conn
	err  error
}

// length reads the header of an array ('*') or a bulk string ('$').
func (r *reply) length(kind byte) (n int) {
	if r.err != nil {
		return 0
	}
	line, err := r.conn.line()
	switch {
	case err != nil:
		r.err = err
	case len(line) == 0 || line[0] != kind:
		r.err = fmt.Errorf("redis returned %q", line)
	default:
		n, r.err = strconv.Atoi(string(line[1:]))
	}
	return n
}

func (r *reply) bulk() []byte {
	n := r.length('$')
	if r.err != nil {
		return nil
	}
	var b []byte
	b, r.err = r.conn.next(n + 2)
	return b[:max(len(b)-2, 0)]
}

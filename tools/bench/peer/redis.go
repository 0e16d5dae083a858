package peer

import (
	"cmp"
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

var redisMulti = Peer{
	Name: "redis multi", Role: Rival, Network: true, BatchOnly: true,
	Note: "as redis, with the pipeline inside MULTI and EXEC. That takes one fsync, whereas a plain pipeline takes one per socket read",
	Open: protocol{command: redisCommand, greet: ping, send: xaddInTransaction, read: xrange}.open,
}

// rangeRows is the page size of XRANGE.
const rangeRows = "1000"

func redisCommand(dir string, address *net.TCPAddr, _ Options) *exec.Cmd {
	return exec.Command("redis-server", "--bind", address.IP.String(), "--port", strconv.Itoa(address.Port), "--dir", dir,
		"--logfile", "server.log", "--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")
}

func ping(c *conn) error {
	c.out = append(c.out, "PING\r\n"...)
	r := reply{conn: c, err: c.flush()}
	r.header('+')
	return r.err
}

func appendXADDs(out []byte, recs [][]byte) []byte {
	for _, rec := range recs {
		out = append(out, "*5\r\n$4\r\nXADD\r\n$3\r\nlog\r\n$1\r\n*\r\n$1\r\np\r\n$"...)
		out = append(strconv.AppendInt(out, int64(len(rec)), 10), "\r\n"...)
		out = append(append(out, rec...), "\r\n"...)
	}
	return out
}

func xadd(c *conn, recs [][]byte) error {
	c.out = appendXADDs(c.out, recs)
	r := reply{conn: c, err: c.flush()}
	for range recs {
		r.bulk() // the entry's ID
	}
	return r.err
}

func xaddInTransaction(c *conn, recs [][]byte) error {
	c.out = append(appendXADDs(append(c.out, "MULTI\r\n"...), recs), "EXEC\r\n"...)
	r := reply{conn: c, err: c.flush()}
	for range 1 + len(recs) {
		r.header('+') // OK, then QUEUED
	}
	r.length('*')
	for range recs {
		r.bulk()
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

// header reads a line that must start with kind, and returns the rest.
func (r *reply) header(kind byte) []byte {
	if r.err != nil {
		return nil
	}
	line, err := r.conn.line()
	if err == nil && len(line) > 0 && line[0] == kind {
		return line[1:]
	}
	r.err = cmp.Or(err, fmt.Errorf("redis returned %q", line))
	return nil
}

// length reads the header of an array ('*') or a bulk string ('$').
func (r *reply) length(kind byte) (n int) {
	if digits := r.header(kind); r.err == nil {
		n, r.err = strconv.Atoi(string(digits))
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

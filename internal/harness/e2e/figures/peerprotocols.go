//go:build unix

package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"sync"
)

// protocol is how a load uses one kind of server.
type protocol interface {
	create(c *peerConn, stream string) error
	append(c *peerConn, stream string, rows int) error
	// count reads a whole stream.
	count(ctx context.Context, s *streamServer, stream string) (int, error)
	// follow reports the stream's rows from its start, as they arrive.
	follow(ctx context.Context, s *streamServer, stream string, arrived func(rows int)) error
}

// peerConn sends appends without net/http's client, which costs more than some of the servers do.
type peerConn struct {
	net.Conn
	in        *bufio.Reader
	rows      rowSource
	out, body []byte
}

func (c *peerConn) line() ([]byte, error) {
	line, err := c.in.ReadSlice('\n')
	return bytes.TrimRight(line, "\r\n"), err
}

// call sends body as an HTTP request, and fails unless the response's status is 2xx.
func (c *peerConn) call(start, stream, rest string) error {
	c.out = append(append(append(c.out[:0], start...), stream...), rest...)
	c.out = strconv.AppendInt(append(c.out, "Host: 127.0.0.1\r\nContent-Length: "...), int64(len(c.body)), 10)
	c.out = append(append(c.out, "\r\n\r\n"...), c.body...)
	if _, err := c.Write(c.out); err != nil {
		return err
	}
	status, err := c.line()
	if err != nil {
		return err
	}
	if !bytes.HasPrefix(status, []byte("HTTP/1.1 2")) {
		text := string(status)
		rest, _ := c.in.Peek(c.in.Buffered()) // cannot fail for buffered bytes
		return fmt.Errorf("%s%s: %s %.600q", start, stream, text, rest)
	}
	return c.skipResponse()
}

// skipResponse reads the headers and the body.
func (c *peerConn) skipResponse() error {
	length, chunked := 0, false
	for {
		header, err := c.line()
		if err != nil {
			return err
		}
		if len(header) == 0 {
			break
		}
		name, value, _ := bytes.Cut(header, []byte(": "))
		chunked = chunked || bytes.EqualFold(name, []byte("Transfer-Encoding"))
		if !bytes.EqualFold(name, []byte("Content-Length")) {
			continue
		}
		if length, err = strconv.Atoi(string(value)); err != nil {
			return err
		}
	}
	if chunked {
		if _, err := io.Copy(io.Discard, httputil.NewChunkedReader(c.in)); err != nil {
			return err
		}
		length = len("\r\n") // ends the empty trailer
	}
	_, err := c.in.Discard(length)
	return err
}

func (c *peerConn) setLines(rows int) {
	c.body = c.body[:0]
	for range rows {
		c.body = append(c.rows.appendRow(c.body), '\n')
	}
}

// markCounter reports the rows in what is written to it.
type markCounter func(rows int)

func (f markCounter) Write(p []byte) (int, error) {
	f(bytes.Count(p, []byte{rowMark}))
	return len(p), nil
}

var responseBuffers = sync.Pool{New: func() any { return new([64 << 10]byte) }}

// get reports the rows of one response, and returns its headers.
func (s *streamServer) get(ctx context.Context, path string, header http.Header, arrived markCounter) (http.Header, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.address+path, nil)
	if err != nil {
		return nil, err
	}
	if header != nil {
		req.Header = header
	}
	req.Header.Set("Accept-Encoding", "identity")
	resp, err := s.site.http.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("GET %s: %s", path, resp.Status), resp.Body.Close())
	}
	buffer := responseBuffers.Get().(*[64 << 10]byte)
	defer responseBuffers.Put(buffer)
	_, err = io.CopyBuffer(arrived, resp.Body, buffer[:])
	return resp.Header, errors.Join(err, resp.Body.Close())
}

const plainText = " HTTP/1.1\r\nContent-Type: text/plain\r\n"

// strandlineHTTP appends with a query, which may be empty.
type strandlineHTTP struct{ query string }

func (strandlineHTTP) create(*peerConn, string) error { return nil }

func (p strandlineHTTP) append(c *peerConn, stream string, rows int) error {
	c.setLines(rows)
	return c.call("POST /v1/streams/", stream, "/rows"+p.query+plainText)
}

func (strandlineHTTP) count(ctx context.Context, s *streamServer, stream string) (total int, err error) {
	_, err = s.get(ctx, "/v1/streams/"+stream+"/rows", nil, func(rows int) { total += rows })
	return total, err
}

func (strandlineHTTP) follow(ctx context.Context, s *streamServer, stream string, arrived func(int)) error {
	_, err := s.get(ctx, "/v1/streams/"+stream+"/rows?follow=true", nil, arrived)
	return err
}

// durableStreams is the protocol of Electric's server.
type durableStreams struct{}

func (durableStreams) create(c *peerConn, stream string) error {
	c.setLines(0)
	return c.call("PUT /bench/", stream, plainText)
}

func (durableStreams) append(c *peerConn, stream string, rows int) error {
	c.setLines(rows)
	return c.call("POST /bench/", stream, plainText)
}

func (durableStreams) count(ctx context.Context, s *streamServer, stream string) (total int, _ error) {
	for offset := "-1"; ; {
		header, err := s.get(ctx, "/bench/"+stream+"?offset="+offset, nil, func(rows int) { total += rows })
		if err != nil {
			return 0, err
		}
		if header.Get("Stream-Up-To-Date") != "" {
			return total, nil
		}
		offset = header.Get("Stream-Next-Offset")
	}
}

func (durableStreams) follow(ctx context.Context, s *streamServer, stream string, arrived func(int)) error {
	_, err := s.get(ctx, "/bench/"+stream+"?offset=-1&live=sse", nil, arrived)
	return err
}

// notFollowed is for servers whose followers are not compared.
type notFollowed struct{}

func (notFollowed) follow(context.Context, *streamServer, string, func(int)) error {
	return errors.ErrUnsupported
}

const s2Basin = "strandline-bench"

// s2HTTP uses a basin that creates its streams on their first append.
type s2HTTP struct{ notFollowed }

func (s2HTTP) create(*peerConn, string) error { return nil }

func (s2HTTP) append(c *peerConn, stream string, rows int) error {
	c.body = append(c.body[:0], `{"records":[`...)
	for range rows {
		c.body = append(c.rows.appendRow(append(c.body, `{"body":"`...)), `"},`...)
	}
	c.body = append(bytes.TrimSuffix(c.body, []byte(",")), "]}"...)
	return c.call("POST /v1/streams/", stream, "/records HTTP/1.1\r\nContent-Type: application/json\r\nS2-Basin: "+s2Basin+"\r\n")
}

// count reads one page, which has up to 1,000 rows. A stream gets far fewer at this server's rates.
func (s2HTTP) count(ctx context.Context, s *streamServer, stream string) (total int, err error) {
	_, err = s.get(ctx, "/v1/streams/"+stream+"/records?seq_num=0", http.Header{"S2-Basin": {s2Basin}}, func(rows int) { total += rows })
	return total, err
}

// redisStreams appends one row for each command.
type redisStreams struct{ notFollowed }

func (redisStreams) create(*peerConn, string) error { return nil }

func (redisStreams) append(c *peerConn, stream string, rows int) error {
	for range rows {
		c.out = strconv.AppendInt(append(c.out[:0], "*5\r\n$4\r\nXADD\r\n$"...), int64(len(stream)), 10)
		c.out = append(append(append(c.out, "\r\n"...), stream...), "\r\n$1\r\n*\r\n$1\r\nr\r\n$"...)
		c.out = append(strconv.AppendInt(c.out, peerRowBytes, 10), "\r\n"...)
		c.out = append(c.rows.appendRow(c.out), "\r\n"...)
		if _, err := c.redisCall('$'); err != nil {
			return err
		}
		if _, err := c.line(); err != nil { // the entry's ID
			return err
		}
	}
	return nil
}

func (redisStreams) count(ctx context.Context, s *streamServer, stream string) (_ int, err error) {
	c, err := s.dial(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	c.out = fmt.Appendf(nil, "XLEN %s\r\n", stream)
	length, err := c.redisCall(':')
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(length))
}

// redisCall sends out, and returns the rest of the reply's first line, which must begin with kind.
func (c *peerConn) redisCall(kind byte) ([]byte, error) {
	if _, err := c.Write(c.out); err != nil {
		return nil, err
	}
	line, err := c.line()
	if err != nil {
		return nil, err
	}
	rest, ok := bytes.CutPrefix(line, []byte{kind})
	if !ok {
		return nil, fmt.Errorf("unexpected reply from Redis: %q", line)
	}
	return rest, nil
}

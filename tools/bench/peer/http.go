package peer

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
)

var strandlineHTTP = Peer{
	Name: "strandline http", Role: Ours, Network: true, Reads: true,
	Note: "`strandline up` with only --dir and --http, uploading to its directory bucket; one stream, ack=local. A request has one row per line. The read is one GET of envelopes, with an end marker",
	Open: func(dir string, o Options) (Log, error) { return httpProtocol(upCommand(o.Binary)).open(dir, o) },
}

// Baseline is measured only if Options.BaselineBinary is set.
var Baseline = Peer{
	Name: "baseline http", Role: Ours, Network: true, Reads: true,
	Note: "as strandline http, with the binary that -baseline names",
	Open: func(dir string, o Options) (Log, error) {
		return httpProtocol(upCommand(o.BaselineBinary)).open(dir, o)
	},
}

func upCommand(binary string) func(string, *net.TCPAddr, Options) *exec.Cmd {
	return func(dir string, address *net.TCPAddr, _ Options) *exec.Cmd {
		return exec.Command(binary, "up", "--dir", filepath.Join(dir, "data"), "--http", address.String())
	}
}

func httpProtocol(command func(string, *net.TCPAddr, Options) *exec.Cmd) protocol {
	return protocol{command: command, greet: getReady, send: postRows, read: getRows}
}

const rowsTarget = "/v1/streams/log/rows HTTP/1.1\r\nHost: 127.0.0.1\r\n"

// get sends a request, and passes the body of a 200 response to read.
func get(c *conn, request string, read func(body io.Reader) error) error {
	if _, err := io.WriteString(c, request); err != nil {
		return err
	}
	response, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("the server returned %s", response.Status)
	} else {
		err = read(response.Body)
	}
	return errors.Join(err, response.Body.Close())
}

func getReady(c *conn) error {
	return get(c, "GET /readyz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n", func(io.Reader) error { return nil })
}

func postRows(c *conn, recs [][]byte) error {
	c.out = append(c.out, "POST "+rowsTarget+"Content-Length: "...)
	c.out = strconv.AppendInt(c.out, int64(len(recs)*(len(recs[0])+1)), 10)
	c.out = append(c.out, "\r\n\r\n"...)
	for _, rec := range recs {
		c.out = append(append(c.out, rec...), '\n')
	}
	if err := c.flush(); err != nil {
		return err
	}
	line, err := c.line()
	ok, length := bytes.HasPrefix(line, []byte("HTTP/1.1 200 ")), -1
	for err == nil && len(line) > 0 {
		if value, found := bytes.CutPrefix(line, []byte("Content-Length: ")); found {
			if length, err = strconv.Atoi(string(value)); err != nil {
				return err
			}
		}
		line, err = c.line()
	}
	if err != nil {
		return err
	}
	if length < 0 {
		return errors.New("the response to an append has no Content-Length")
	}
	body, err := c.next(length)
	if err == nil && !ok {
		err = fmt.Errorf("the server refused an append: %s", body)
	}
	return err
}

// getRows does not unescape payloads, since records are hexadecimal text.
func getRows(c *conn, sink Sink) error {
	return get(c, "GET "+rowsTarget+"Strandline-End-Marker: true\r\n\r\n", func(body io.Reader) error {
		lines := bufio.NewReaderSize(body, readBufferBytes)
		for {
			line, err := lines.ReadSlice('\n')
			if err != nil {
				return fmt.Errorf("the response has no end marker: %w", err)
			}
			if string(line) == `{"end":true}`+"\n" {
				return nil
			}
			_, rest, _ := bytes.Cut(line, []byte(`"payload":"`))
			end := bytes.IndexByte(rest, '"')
			if end < 0 {
				return fmt.Errorf("the response has a line that is not a row: %.300s", line)
			}
			if err := sink(rest[:end]); err != nil {
				return err
			}
		}
	})
}

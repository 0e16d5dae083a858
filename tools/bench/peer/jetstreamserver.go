package peer

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
)

const jetServerName = "JetStream server"

var jetServer = Peer{
	Name: jetServerName, Role: Rival, Module: jetModule, Network: true,
	Note: "sync_always, file storage, one stream. A batch is pipelined publishes; the server syncs each message",
	Open: protocol{command: serveCommand(jetServerName), greet: connectNATS, send: publish}.open,
}

func serveJetStream(dir, address string) error {
	listen, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	l, err := openJet(dir, Options{}, listen)
	if err != nil {
		return err
	}
	l.server.WaitForShutdown()
	return nil
}

// appendInbox appends the subject on which the connection receives responses.
func appendInbox(c *conn) []byte {
	return strconv.AppendInt(append(c.out, "inbox."...), int64(c.LocalAddr().(*net.TCPAddr).Port), 10)
}

func connectNATS(c *conn) error {
	// With no_responders, a request fails if JetStream has not started.
	c.out = append(c.out, `CONNECT {"verbose":false,"headers":true,"no_responders":true}`+"\r\nSUB "...)
	c.out = append(appendInbox(c), " 1\r\nPUB $JS.API.STREAM.INFO."+jetName+" "...)
	c.out = append(appendInbox(c), " 0\r\n\r\n"...)
	if err := c.flush(); err != nil {
		return err
	}
	return awaitResponse(c)
}

func publish(c *conn, recs [][]byte) error {
	for _, rec := range recs {
		c.out = append(c.out, "PUB log "...)
		c.out = append(appendInbox(c), ' ')
		c.out = append(strconv.AppendInt(c.out, int64(len(rec)), 10), "\r\n"...)
		c.out = append(append(c.out, rec...), "\r\n"...)
	}
	err := c.flush()
	for i := 0; i < len(recs) && err == nil; i++ {
		err = awaitResponse(c)
	}
	return err
}

// awaitResponse reads the next message in the inbox, and fails if it reports an error.
func awaitResponse(c *conn) error {
	for {
		line, err := c.line()
		switch {
		case err != nil, bytes.HasPrefix(line, []byte("INFO ")):
		case string(line) == "PING":
			_, err = c.Write([]byte("PONG\r\n"))
		case bytes.HasPrefix(line, []byte("MSG ")):
			if line, err = c.line(); err == nil && bytes.Contains(line, []byte(`"error"`)) {
				err = errors.New(string(line))
			}
			return err
		default:
			err = fmt.Errorf("NATS returned %q", line)
		}
		if err != nil {
			return err
		}
	}
}

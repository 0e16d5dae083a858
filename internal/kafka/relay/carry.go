package relay

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// carrier is the entry's side of a hop.
type carrier struct {
	links         *Links
	client, owner net.Conn
	route         Route

	// These are nil unless the hop can use the bucket.
	sender   *sender
	receiver *receiver
	waits    waitDetector
}

// Carry copies messages between a client and the owner until the owner closes or ctx ends, and
// closes both connections. After stopping ends it passes on no more requests, and the owner
// answers those that it has. An orderly close by either side is not an error.
func (ls *Links) Carry(ctx, stopping context.Context, client, owner net.Conn, p Peer) error {
	c := &carrier{links: ls, client: client, owner: owner, route: ls.routeTo(p)}
	if ls.usesBucket(p) {
		c.sender, c.receiver = ls.newHop(owner, p, true)
		defer c.sender.chargeUndelivered()
	}
	defer c.abort()
	defer context.AfterFunc(ctx, c.abort)()
	defer context.AfterFunc(stopping, c.stopReading)()
	var requestErr error
	passed := make(chan struct{})
	go func() {
		defer close(passed)
		requestErr = c.passRequests(stopping)
		_ = c.endRequests() // reading the responses reports a broken hop
	}()
	err := c.passResponses()
	if errors.Is(err, io.EOF) {
		c.awaitLastRequests(passed)
	}
	c.stopReading()
	closeSocket(owner)
	<-passed
	Linger(c.client)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(requestErr, errNegativeSize):
		return requestErr
	case errors.Is(err, io.EOF):
		return nil
	}
	return err
}

// awaitLastRequests passes on the end of the owner's output. The owner may still store the records
// that the client has sent with acks=0.
func (c *carrier) awaitLastRequests(passed <-chan struct{}) {
	_ = closeWrite(c.client) // a client that is gone may have left requests too
	select {
	case <-passed:
	case <-time.After(DrainTime(c.sender != nil)):
	}
}

func (c *carrier) abort() {
	closeSocket(c.client)
	closeSocket(c.owner)
	if c.receiver != nil {
		c.receiver.close(net.ErrClosed)
	}
}

// endRequests first sends the requests that wait for an upload. With acks=0 their client may be gone.
func (c *carrier) endRequests() error {
	if c.sender != nil {
		return c.sender.closeWrite()
	}
	return closeWrite(c.owner)
}

func (c *carrier) stopReading() { _ = c.client.SetReadDeadline(time.Now()) }

func (c *carrier) passRequests(stopping context.Context) error {
	in := c.links.newFrameReader(c.client)
	out := countingWriter{c.owner, &c.links.counts.requests[c.route]}
	for {
		size, err := in.peekSize()
		if err != nil || stopping.Err() != nil {
			return err
		}
		if size < 0 {
			return errNegativeSize
		}
		if c.sender != nil {
			err = c.routeRequest(in, sizeBytes+size)
		} else {
			n, _ := in.peekRun()
			uncork := cork(c.owner, n)
			err = in.copyTo(out, n)
			uncork()
		}
		if err != nil {
			return err
		}
	}
}

func (c *carrier) passResponses() error {
	in := c.links.newFrameReader(c.owner)
	out := io.Writer(countingWriter{c.client, &c.links.counts.responses[c.route]})
	if c.receiver != nil { // the receiver counts the bytes instead
		in.Reset(c.receiver)
		out = c.client
	}
	for {
		size, err := in.peekSize()
		if err != nil {
			return err
		}
		if size < 0 {
			return errNegativeSize
		}
		n, responses := in.peekRun()
		c.waits.Respond(time.Now(), responses)
		_ = c.client.SetWriteDeadline(time.Now().Add(TransferTime(n)))
		uncork := cork(c.client, n)
		err = in.copyTo(out, n)
		uncork()
		if err != nil {
			return err
		}
	}
}

type countingWriter struct {
	to    io.Writer
	bytes *atomic.Int64
}

func (w countingWriter) Write(b []byte) (int, error) {
	n, err := w.to.Write(b)
	w.bytes.Add(int64(n))
	return n, err
}

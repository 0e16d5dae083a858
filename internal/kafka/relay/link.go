package relay

import (
	"context"
	"io"
	"net"
	"sync/atomic"
)

// Link is a client's connection as the owner sees it. The owner must close it.
// One goroutine at a time may read, and one may respond.
type Link struct {
	net.Conn
	links *Links
	route Route

	// These are nil unless the link can use the bucket.
	sender   *sender
	receiver *receiver

	expected *window // waits for the next response
	closing  atomic.Bool
}

// Accept returns the owner's side of a hop, which yields the client's original bytes.
func (ls *Links) Accept(entry net.Conn, p Peer) *Link {
	l := &Link{Conn: entry, links: ls, route: ls.routeTo(p)}
	if ls.usesBucket(p) {
		l.sender, l.receiver = ls.newHop(entry, p, false)
	}
	return l
}

// Local counts the bytes of a client that its entry serves. TLS may run over the result.
func (ls *Links) Local(client net.Conn) *Link {
	return &Link{Conn: client, links: ls, route: RouteLocal}
}

// UsesBucket reports whether large messages may go through the bucket. l may be nil.
func (l *Link) UsesBucket() bool { return l != nil && l.sender != nil }

// Authenticated allows the client's messages to go through the bucket. It may be called repeatedly.
func (l *Link) Authenticated() {
	if l.UsesBucket() {
		l.receiver.allow()
	}
}

// NameClient names the consumer of a link that uses the bucket, for Stats.
func (l *Link) NameClient(clientID, host string) { l.sender.client.name(clientID, host) }

func (l *Link) Read(b []byte) (int, error) {
	switch {
	case l.closing.Load():
		_, _ = io.Copy(io.Discard, l.Conn) // the caller only lingers
		return 0, io.EOF
	case l.UsesBucket():
		return l.receiver.Read(b)
	}
	n, err := l.Conn.Read(b)
	if l.route == RouteLocal {
		l.links.counts.requests[RouteLocal].Add(int64(n))
	}
	return n, err
}

// Unread returns a lower bound of the client's bytes that have arrived and were not read yet.
// inSocket returns that number for a TCP socket, and 0 for any other connection.
func (l *Link) Unread(inSocket func(net.Conn) int64) int64 {
	if l.UsesBucket() {
		return l.receiver.unread.Load()
	}
	return inSocket(l.Conn)
}

// Write takes whole responses, unless the link is local.
func (l *Link) Write(b []byte) (int, error) {
	if err := l.WriteResponse(net.Buffers{b}, false); err != nil {
		return 0, err
	}
	return len(b), nil
}

// AwaitWindow returns when a Fetch response of about this size should be read, so that it has the
// newest records when its window closes. It reports false at once if the response would not wait.
// The window then stays open briefly, until WriteResponse or LeaveWindow. The link must use the bucket.
func (l *Link) AwaitWindow(ctx context.Context, bytes int) bool {
	l.LeaveWindow()
	if l.sender.check(bytes) != notDirect {
		return false
	}
	l.expected = l.links.uploader.expect()
	if l.expected == nil {
		return false
	}
	select {
	case <-l.expected.due:
	case <-ctx.Done():
	}
	return true
}

// LeaveWindow lets the window close without a response from this link.
func (l *Link) LeaveWindow() {
	if l.expected != nil {
		l.links.uploader.arrived(l.expected)
		l.expected = nil
	}
}

// WriteResponse sends one response, which starts with its size. It does not keep parts.
// A Fetch response may wait for a window and its upload.
func (l *Link) WriteResponse(parts net.Buffers, fetch bool) error {
	if l.UsesBucket() {
		return l.routeResponse(parts, fetch)
	}
	defer cork(l.Conn, lengthOf(parts))()
	n, err := parts.WriteTo(l.Conn)
	if l.route == RouteLocal {
		l.links.counts.responses[RouteLocal].Add(n)
	}
	return err
}

func lengthOf(parts net.Buffers) (n int) {
	for _, part := range parts {
		n += len(part)
	}
	return n
}

func (l *Link) routeResponse(parts net.Buffers, fetch bool) error {
	m := &message{parts: parts, length: lengthOf(parts)}
	if fetch {
		m.reason = l.sender.choose(m.length)
		if m.reason == notDirect {
			_ = l.sender.relay(m) // flush returns the error too
			l.LeaveWindow()
			return l.sender.flush()
		}
	}
	l.LeaveWindow()
	l.sender.client.count(m.reason, m.length)
	return l.sender.direct(func() error { return l.sender.write(parts) })
}

// CloseWrite follows the last response. A link that uses the bucket then discards its input.
func (l *Link) CloseWrite() error {
	if !l.UsesBucket() {
		return closeWrite(l.Conn)
	}
	l.closing.Store(true)
	l.receiver.close(net.ErrClosed)
	return l.sender.closeWrite()
}

// Close does not block.
func (l *Link) Close() error {
	closeSocket(l.Conn)
	if l.UsesBucket() {
		l.receiver.close(net.ErrClosed)
		l.sender.chargeUndelivered()
	}
	return nil
}

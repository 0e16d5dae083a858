package httpapi

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"
)

// closeTime is how long Close waits to tell a peer that its response failed.
const closeTime = 100 * time.Millisecond

// unchunked makes an unfinished HTTP/1.0 response fail for its receiver. That version has no
// chunks, so an ordinary close marks a body as complete, and nginx uses it upstream by default.
type unchunked struct {
	next     http.Handler
	inFlight sync.Map // has each socket with an unfinished response as a key
}

func (h *unchunked) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.ProtoAtLeast(1, 1) {
		h.next.ServeHTTP(w, r)
		return
	}
	s, ok := r.Context().Value(socketKey{}).(socket)
	if !ok {
		h.next.ServeHTTP(w, r)
		return
	}
	s.resetOnClose(true) // also if this process is killed
	h.inFlight.Store(s, nil)
	defer h.inFlight.Delete(s)
	finished := false
	defer func() {
		if !finished {
			s.fail(writeTime)
			return
		}
		s.resetOnClose(false)
	}()
	h.next.ServeHTTP(w, r)
	finished = http.NewResponseController(w).Flush() == nil // it also reports an earlier write's timeout
}

// Close is server.Close for a server of NewServer. No response that it interrupts looks complete.
func Close(server *http.Server) error {
	if h, ok := server.Handler.(*unchunked); ok {
		var failing sync.WaitGroup
		for s := range h.inFlight.Range {
			failing.Go(func() { s.(socket).fail(closeTime) })
		}
		failing.Wait()
	}
	return server.Close()
}

// socket is a request's connection below TLS. Its calls fail only if it is closed or broken
// already, so their errors need no handling.
type socket struct {
	tcp    *net.TCPConn
	secure bool
}

// socketKey is the context key of a request's socket.
type socketKey struct{}

func withSocket(ctx context.Context, conn net.Conn) context.Context {
	encrypted, secure := conn.(*tls.Conn)
	if secure {
		conn = encrypted.NetConn()
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return ctx
	}
	return context.WithValue(ctx, socketKey{}, socket{tcp, secure})
}

func (s socket) resetOnClose(reset bool) {
	seconds := -1
	if reset {
		seconds = 0
	}
	_ = s.tcp.SetLinger(seconds)
}

// fatalAlert is the TLS record for internal_error. It is not encrypted, so it fails the
// connection whether or not the peer accepts it as an alert.
const fatalAlert = "\x15\x03\x03\x00\x02\x02\x50"

// fail ends the connection with an error, after what was written if the peer takes that in time.
func (s socket) fail(within time.Duration) {
	hangUp := func() { _ = s.tcp.Close() }
	defer hangUp() // before net/http announces an orderly end of TLS
	if !s.secure {
		awaitDelivery(s.tcp, within) // a reset discards what is not sent yet
		return
	}
	// Under TLS, nginx takes even a reset for an orderly end.
	defer time.AfterFunc(within, hangUp).Stop()
	_ = s.tcp.SetWriteDeadline(time.Time{})
	if _, err := s.tcp.Write([]byte(fatalAlert)); err == nil {
		s.resetOnClose(false)
	}
}

package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"sync"
)

// connections are those whose clients showed a certificate, each with its chain, leaf first.
type connections struct {
	mu     sync.Mutex
	chains map[io.Closer][]*x509.Certificate
}

// Track closes a socket when the authority of its client's chain is removed. Call it after the
// handshake, and call Untrack when the connection ends. Repeating it has no effect.
func (s *Server) Track(socket io.Closer, chain []*x509.Certificate) {
	if len(chain) == 0 {
		return
	}
	s.open.mu.Lock()
	_, known := s.open.chains[socket]
	s.open.chains[socket] = chain
	s.open.mu.Unlock()
	if !known && s.Distrusts(chain) { // the file changed after the handshake began
		_ = socket.Close() // its owner sees the next read fail
	}
}

// Untrack ends Track.
func (s *Server) Untrack(socket io.Closer) {
	s.open.mu.Lock()
	defer s.open.mu.Unlock()
	delete(s.open.chains, socket)
}

// TrackHTTP is an http.Server's ConnState.
func (s *Server) TrackHTTP(conn net.Conn, state http.ConnState) {
	secured, ok := conn.(*tls.Conn)
	if !ok || s.cfg.ClientCA == "" {
		return
	}
	if state == http.StateActive {
		s.Track(secured.NetConn(), secured.ConnectionState().PeerCertificates)
	}
	if state == http.StateClosed || state == http.StateHijacked {
		s.Untrack(secured.NetConn())
	}
}

// Distrusts reports whether ClientCA has lost the authority of a chain that passed a handshake.
func (s *Server) Distrusts(chain []*x509.Certificate) bool {
	return s.cfg.ClientCA != "" && lacksAuthority(s.now.Load().clients, chain)
}

// closeDistrusted closes the connections whose authority was in one of the previous files, and has left it.
func (s *Server) closeDistrusted(previous, next credentials) {
	if previous.clients.Equal(next.clients) && previous.principals.Equal(next.principals) {
		return
	}
	s.open.mu.Lock()
	chains := maps.Clone(s.open.chains) // verifying them must not delay requests
	s.open.mu.Unlock()
	for socket, chain := range chains {
		lostPrincipal := lacksAuthority(next.principals, chain) && !lacksAuthority(previous.principals, chain)
		if lostPrincipal || s.Distrusts(chain) {
			_ = socket.Close() // its owner sees the next read fail
		}
	}
}

// lacksAuthority ignores expiry, which ends no connection.
func lacksAuthority(roots *x509.CertPool, chain []*x509.Certificate) bool {
	return errors.As(verifyClient(roots, chain), new(x509.UnknownAuthorityError))
}

func verifyClient(roots *x509.CertPool, chain []*x509.Certificate) error {
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, cert := range chain[1:] {
		o.Intermediates.AddCert(cert)
	}
	_, err := chain[0].Verify(o)
	return err
}

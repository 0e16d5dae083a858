package tlsfiles

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/filewatch"
)

// Config names the files of a listener.
type Config struct {
	Cert, Key string
	// ClientCA holds the authorities of clients; empty: clients show no certificate.
	ClientCA string
	// KafkaClientCA holds the authorities whose certificates name Kafka principals. It does not relax ClientCA.
	KafkaClientCA string
}

// Validate reports every fault at once.
func (c Config) Validate() error {
	switch {
	case (c.Cert == "") != (c.Key == ""):
		return errors.New("a certificate and its key must be set together")
	case c.Cert == "" && c.ClientCA != "":
		return errors.New("a client CA needs a certificate and a key to serve TLS with")
	}
	return nil
}

// Server is the TLS of a listener, as its files are now. Close it.
type Server struct {
	cfg    Config
	log    *slog.Logger
	watch  *filewatch.Watcher
	now    atomic.Pointer[set]
	ends   atomic.Int64 // Unix seconds: when the certificate expires
	failed atomic.Int64
	open   connections

	// Only the watcher's one call at a time touches these.
	seen   sums
	broken error
	said   time.Time
}

// set is what one generation of the files says.
type set struct {
	http, grpc, kafka *tls.Config
	credentials
}

const (
	brokenEvery = time.Minute
	// soon is when a certificate's end is warned of: its renewal did not happen.
	soon = 7 * 24 * time.Hour
)

// Open reads the files and follows their changes.
func Open(cfg Config, log *slog.Logger) (*Server, error) {
	s := &Server{cfg: cfg, log: log, open: connections{chains: map[io.Closer][]*x509.Certificate{}}}
	texts, seen, err := readAll(cfg.Cert, cfg.Key, cfg.ClientCA, cfg.KafkaClientCA)
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	first := credentials{clients: x509.NewCertPool(), principals: x509.NewCertPool()}
	if err := first.update(cfg, texts); err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	s.use(first)
	s.seen = seen
	names := []string{cfg.Cert, cfg.Key}
	if cfg.ClientCA != "" {
		names = append(names, cfg.ClientCA)
	}
	if cfg.KafkaClientCA != "" {
		names = append(names, cfg.KafkaClientCA)
	}
	if s.watch, err = filewatch.Start(names, s.reload); err != nil {
		return nil, err
	}
	return s, nil
}

// Close ends the watch; connections are still taken, with the files as they were last.
func (s *Server) Close() error { return s.watch.Close() }

// HTTP is what a listener of HTTP/1.1 needs. Each handshake takes the set that is in force then.
func (s *Server) HTTP() *tls.Config { return s.follow(func(now *set) *tls.Config { return now.http }) }

// GRPC is the same set for a listener of gRPC, over HTTP/2.
func (s *Server) GRPC() *tls.Config { return s.follow(func(now *set) *tls.Config { return now.grpc }) }

// Kafka is the same set for the Kafka listener, which negotiates no application protocol.
func (s *Server) Kafka() *tls.Config {
	return s.follow(func(now *set) *tls.Config { return now.kafka })
}

// VerifyKafkaClient checks the chain of a completed handshake, leaf first, against KafkaClientCA.
// The handshake alone is not enough, because it may have used ClientCA or resumed an earlier session.
func (s *Server) VerifyKafkaClient(chain []*x509.Certificate) error {
	return verifyClient(s.now.Load().principals, chain)
}

func (s *Server) follow(of func(*set) *tls.Config) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: of(s.now.Load()).NextProtos,
		// Libraries want to see a certificate before the first handshake.
		GetCertificate:     func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &of(s.now.Load()).Certificates[0], nil },
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return of(s.now.Load()), nil },
	}
}

// HasName reports whether the certificate is valid for a host name.
func (s *Server) HasName(name string) bool {
	leaf := s.now.Load().cert.Leaf
	return leaf != nil && leaf.VerifyHostname(name) == nil
}

// Expires is the end of the certificate in force.
func (s *Server) Expires() time.Time { return time.Unix(s.ends.Load(), 0) }

// Failures counts changed files that were not put in force.
func (s *Server) Failures() int64 { return s.failed.Load() }

// credentials are the parsed files. A pool is never nil, which would mean the system's authorities.
type credentials struct {
	cert                *tls.Certificate
	clients, principals *x509.CertPool // of ClientCA and KafkaClientCA
}

// update takes each file by itself, so that a fault in one cannot keep an authority that was removed
// from another. It keeps the previous certificate if the new one is invalid, and the previous
// authorities only if their file cannot be read.
func (c *credentials) update(cfg Config, texts [4][]byte) error {
	var certErr, clientsErr, principalsErr error
	if texts[0] != nil && texts[1] != nil {
		var cert *tls.Certificate
		cert, certErr = pair(cfg.Cert, cfg.Key, texts[0], texts[1])
		c.cert = cmp.Or(cert, c.cert)
	}
	if texts[2] != nil {
		c.clients, clientsErr = authorities(cfg.ClientCA, texts[2])
	}
	if texts[3] != nil {
		c.principals, principalsErr = authorities(cfg.KafkaClientCA, texts[3])
	}
	return errors.Join(certErr, clientsErr, principalsErr)
}

// use makes new handshakes use the credentials.
func (s *Server) use(c credentials) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}, Certificates: []tls.Certificate{*c.cert}}
	if s.cfg.ClientCA != "" {
		cfg.ClientAuth, cfg.ClientCAs = tls.RequireAndVerifyClientCert, c.clients
	}
	end := expires(c.cert)
	s.ends.Store(end.Unix())
	// Tickets of a session are good for one of these configs only: a client CA that is gone
	// lets nobody in by an old ticket.
	grpc := cfg.Clone()
	grpc.NextProtos = []string{"h2"}
	kafka := cfg.Clone()
	kafka.NextProtos = nil
	if s.cfg.KafkaClientCA != "" && s.cfg.ClientCA == "" {
		kafka.ClientAuth, kafka.ClientCAs = tls.VerifyClientCertIfGiven, c.principals
	}
	s.now.Store(&set{http: cfg, grpc: grpc, kafka: kafka, credentials: c})
	if left := time.Until(end); left < soon {
		s.log.Warn("the certificate has expired or expires soon: renew it", "file", s.cfg.Cert, "expires", end)
	}
}

// reload uses what is valid in changed files, and logs the rest. A certificate whose key is
// written a moment later is invalid until then.
func (s *Server) reload() {
	texts, seen, err := readAll(s.cfg.Cert, s.cfg.Key, s.cfg.ClientCA, s.cfg.KafkaClientCA)
	if err == nil && s.broken == nil && seen == s.seen {
		return
	}
	previous := s.now.Load().credentials
	next := previous
	err = errors.Join(err, next.update(s.cfg, texts))
	if err == nil || seen != s.seen {
		s.use(next)
		s.closeDistrusted(previous, next)
	}
	if err != nil {
		s.complain(err, seen)
		return
	}
	s.seen, s.broken = seen, nil
	s.log.Info("TLS files reloaded", "cert", s.cfg.Cert, "expires", s.Expires())
}

func (s *Server) complain(err error, seen sums) {
	if s.broken != nil && seen == s.seen && time.Since(s.said) < brokenEvery {
		return
	}
	if s.broken == nil || seen != s.seen {
		s.failed.Add(1)
	}
	s.seen, s.broken, s.said = seen, err, time.Now()
	s.log.Error("the TLS files are invalid: the last valid certificate is served, and invalid client CAs are not trusted; fix the files", "error", err)
}

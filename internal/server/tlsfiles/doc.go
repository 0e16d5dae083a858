// Package tlsfiles makes TLS of files that are replaced while a process runs: certificates
// that are renewed, certificate authorities that come and go.
//
//	server.go  the listening side: certificate and key, and who of the clients may connect
//	connections.go  closing the connections of a removed authority
//	client.go  the calling side: whom to believe, and the certificate to show
//	files.go   reading them, and holding them against each other
//
// Contract. TLS 1.2 at least, with the suites of crypto/tls, over HTTP/1.1. With a client CA
// every client has to show a certificate that it signed; without one none is asked for,
// except that the Kafka listener accepts an optional one if it has a CA of its own.
// Files are read again when they change. An invalid certificate or key is logged, and the previous
// pair is served. Only the valid authorities of a readable file are trusted. A new set is for new
// connections, and takes the session tickets of the old one with it; open connections
// continue, unless their client's authority was removed.
//
// It knows no tokens: that is package access. HTTP/2 is not offered, since nothing here
// needs it and its resets and header tables are one more thing to bound; gRPC has a
// listener of its own.
package tlsfiles

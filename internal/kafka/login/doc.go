// Package login authenticates the clients of the Kafka listener.
//
// An Exchange runs one SASL mechanism and yields an Identity, which is a token or a principal's name.
// Service.Admit then watches that identity, and reports when it is revoked. Rights are
// decided elsewhere, for each request.
//
// A login as an unknown user gets the same messages and does the same work as one with a wrong
// password; see decoy.go. No error quotes what a client sent, because any field may hold a password.
package login

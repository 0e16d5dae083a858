// Package testport gives tests ports that stay theirs after the server on them has stopped.
//
// The system reuses a port that it assigned as soon as its listener closes. A request to a stopped
// server can then reach the server of another test, even in another process, and fail both.
package testport

// Package inproc connects an HTTP client to a handler in the same process, without a socket.
// Responses stream: the client reads while the handler is still writing.
package inproc

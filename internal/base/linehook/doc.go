// Package linehook lets the command line see the fields of a response that client.Row lacks,
// without adding to the client's API.
package linehook

// Package retrying lets objstore.Store tell a driver that a failed attempt will be retried.
// The driver can then abandon a connection that seems dead, without failing the call if it was only slow.
package retrying

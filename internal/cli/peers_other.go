//go:build !linux

package cli

import "syscall"

// limitUnacked does nothing, because TCP_USER_TIMEOUT exists only on Linux.
func limitUnacked(string, string, syscall.RawConn) error { return nil }

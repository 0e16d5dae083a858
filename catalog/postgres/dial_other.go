//go:build !linux

package postgres

import "syscall"

// setUserTimeout does nothing, because TCP_USER_TIMEOUT exists only on Linux.
func setUserTimeout(string, string, syscall.RawConn) error { return nil }

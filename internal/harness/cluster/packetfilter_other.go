//go:build unix && !linux

package cluster

import (
	"errors"
	"syscall"
)

func dropPackets(syscall.Conn, bool) error {
	return errors.New("dropping packets needs socket filters; run this on Linux")
}

//go:build !linux

package cli

import "os"

// pipeHasData relies on the size of a pipe, which macOS and the BSDs report as its unread bytes.
func pipeHasData(pipe *os.File) bool {
	info, err := pipe.Stat()
	return err == nil && info.Size() > 0
}

// growPipe does nothing, because only Linux can resize a pipe.
func growPipe(*os.File) {}

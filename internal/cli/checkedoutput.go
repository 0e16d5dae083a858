package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"syscall"
)

// checkedOutput is standard output. It keeps the first failed write, so that a command need not check each one.
type checkedOutput struct {
	to     io.Writer
	failed atomic.Pointer[error]
}

func (o *checkedOutput) Write(p []byte) (int, error) {
	n, err := o.to.Write(p)
	if err != nil {
		first := err // only a failed write allocates
		o.failed.CompareAndSwap(nil, &first)
	}
	return n, err
}

// check returns an error if a command that has succeeded has lost output.
func (o *checkedOutput) check() error {
	failed := o.failed.Load()
	switch {
	case failed == nil:
		return nil
	case errors.Is(*failed, syscall.EPIPE):
		return &exitError{code: exitBrokenPipe}
	default:
		return fmt.Errorf("the command completed, but its output was lost: %w; any change that it made is in effect", *failed)
	}
}

// fileOf returns the file that w writes to, or nil if there is none.
func fileOf(w io.Writer) *os.File {
	switch s := w.(type) {
	case *checkedOutput:
		return fileOf(s.to)
	case *os.File:
		return s
	default:
		return nil
	}
}

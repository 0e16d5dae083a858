package overlay

import (
	"errors"
	"io"
	"os"
	"sync"
)

// ErrFull means that a write would exceed the limit of the Spool.
var ErrFull = errors.New("the temporary space is used up")

// Spool stores the bytes written to any number of overlays. Its file has no name, so not even a
// killed process leaves rows behind. Space is never reused. It is safe for concurrent use.
type Spool struct {
	file       *os.File
	limitBytes int64

	mu        sync.Mutex
	usedBytes int64
}

// OpenSpool creates a spool in a directory.
func OpenSpool(dir string, limitBytes int64) (*Spool, error) {
	file, err := os.CreateTemp(dir, "spool-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &Spool{file: file, limitBytes: limitBytes}, nil
}

// Close frees the space.
func (s *Spool) Close() error { return s.file.Close() }

func (s *Spool) reserve(size int64) (offset int64, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if size > s.limitBytes-s.usedBytes {
		return 0, ErrFull
	}
	offset = s.usedBytes
	s.usedBytes += size
	return offset, nil
}

func (s *Spool) write(body io.Reader, size int64) (content, error) {
	offset, err := s.reserve(size)
	if err != nil {
		return nil, err
	}
	_, err = io.CopyN(io.NewOffsetWriter(s.file, offset), body, size)
	return content{{offset: offset, length: size}}, err
}

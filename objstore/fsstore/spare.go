package fsstore

import (
	"os"
	"sync"
)

// spareAfter writes show that the driver is busy enough for a spare file.
const spareAfter = 20

// spare is a locked, empty file without a name. Allocating an inode can take a millisecond, which
// the next write then need not wait for. A crash leaves nothing of it.
type spare struct {
	mu       sync.Mutex
	file     *os.File
	writes   int
	creating bool
	off      bool // the driver is closed, or the file system has no such files
}

// take gives the spare file a name, and starts on the next one. It returns nil if there is none.
func (s *spare) take(dir, path string) *os.File {
	s.mu.Lock()
	f := s.file
	if s.file, s.writes = nil, s.writes+1; s.writes > spareAfter && !s.creating && !s.off {
		s.creating = true
		defer func() { go s.create(dir) }()
	}
	s.mu.Unlock()
	if f == nil {
		return nil
	}
	defer closeTemp(f)
	named, err := nameFile(f, path)
	if err != nil { // an ordinary file reports the cause, if it matters
		s.close()
	}
	return named
}

func (s *spare) create(dir string) {
	f, err := createUnnamed(dir)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.creating, s.off = false, s.off || err != nil; !s.off {
		s.file = f
	} else if err == nil {
		closeTemp(f)
	}
}

func (s *spare) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file != nil {
		closeTemp(s.file)
	}
	s.file, s.off = nil, true
}

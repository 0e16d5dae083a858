package coldload

import (
	"errors"
	"os"
	"sync/atomic"
)

const (
	// spoolFileBytes is the size at which a new file is started, so that a long scan frees
	// disk space as it advances.
	spoolFileBytes = 64 << 20
	// maxSpoolBytes bounds the temporary files of one Reader.
	maxSpoolBytes = 4 << 30
)

// spool stores decoded chunks that do not fit in a scan's memory. Its files are unlinked as
// soon as they are created, so a crash leaves nothing behind.
type spool struct {
	current *spoolFile
	bytes   int64
	total   *atomic.Int64 // of all spools of the Reader
	failed  bool          // the temporary directory is unusable or full
}

type spoolFile struct {
	*os.File
	size   int64
	chunks int
}

// write stores raw and returns where. The file is nil if there is no space.
func (s *spool) write(raw []byte) (*spoolFile, int64) {
	n := int64(len(raw))
	if s.failed || s.total.Load()+n > maxSpoolBytes {
		return nil, 0
	}
	if s.current == nil || s.current.size >= spoolFileBytes {
		file, err := unlinkedFile()
		if s.failed = err != nil; s.failed {
			return nil, 0
		}
		s.current = &spoolFile{File: file}
	}
	f, at := s.current, s.current.size
	f.size, f.chunks, s.bytes = at+n, f.chunks+1, s.bytes+n
	s.total.Add(n)
	if _, err := f.WriteAt(raw, at); err != nil {
		s.failed = true
		s.release(f)
		return nil, 0
	}
	return f, at
}

// release frees one chunk, and the file with its last one.
func (s *spool) release(f *spoolFile) {
	if f.chunks--; f.chunks > 0 {
		return
	}
	s.bytes -= f.size
	s.total.Add(-f.size)
	if s.current == f {
		s.current = nil
	}
	_ = f.Close() // nothing in it is needed any more
}

func unlinkedFile() (*os.File, error) {
	f, err := os.CreateTemp("", "strandline-scan-*")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

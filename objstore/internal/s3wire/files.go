package s3wire

import (
	"cmp"
	"crypto/sha256"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// rereadFiles is how long the result of reading the credential files is reused, unless the store
// refuses a request.
const rereadFiles = time.Second

// Files detects changes to the shared AWS credentials and config files. It is safe for
// concurrent use. A nil Files never changes.
type Files struct {
	paths   [2]string
	reading sync.Mutex
	state   atomic.Pointer[filesState]
}

type filesState struct {
	sums          [2][sha256.Size]byte
	read, changed time.Time
}

// SharedFiles watches the files that the environment selects. Call it before loading them.
func SharedFiles() *Files {
	home, _ := os.UserHomeDir() // without one, only the variables name files
	f := &Files{paths: [2]string{
		cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join(home, ".aws", "credentials")),
		cmp.Or(os.Getenv("AWS_CONFIG_FILE"), filepath.Join(home, ".aws", "config")),
	}}
	f.state.Store(f.read())
	return f
}

// Changed returns when a change was last detected, or zero if there has been none.
func (f *Files) Changed() time.Time { return f.changed(rereadFiles) }

func (f *Files) changed(maxAge time.Duration) time.Time {
	if f == nil {
		return time.Time{}
	}
	if s := f.state.Load(); time.Since(s.read) < maxAge {
		return s.changed
	}
	f.reading.Lock()
	defer f.reading.Unlock()
	old, now := f.state.Load(), f.read()
	if now.changed = old.changed; now.sums != old.sums {
		now.changed = now.read
	}
	f.state.Store(now)
	return now.changed
}

func (f *Files) read() *filesState {
	s := &filesState{}
	for i, path := range f.paths {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // reading a pipe would block
			continue
		}
		if content, err := os.ReadFile(path); err == nil {
			s.sums[i] = sha256.Sum256(content)
		}
	}
	s.read = time.Now()
	return s
}

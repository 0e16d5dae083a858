//go:build unix

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/gofrs/flock"
)

// halt stops a process that others must be able to do without. One that is stopped in the
// middle of a transaction holds SQLite's lock, and with it everybody on the machine: it is
// let on and stopped again.
func (r *run) halt(p *Process) {
	r.until("stop "+p.Name+" outside a transaction", func() (bool, error) {
		if err := p.Signal(syscall.SIGSTOP); err != nil {
			return false, err
		}
		until := time.Now().Add(500 * time.Millisecond)
		for time.Now().Before(until) && r.ctx.Err() == nil {
			if stands(p) && (r.Postgres || r.site.catalogFree()) {
				return true, nil
			}
			r.sleep(5 * time.Millisecond)
		}
		return false, p.Signal(syscall.SIGCONT)
	})
}

// stands says whether every thread has stopped: one that was just given a lock takes it
// before it heeds the signal. Where there is no /proc it cannot be seen.
func stands(p *Process) bool {
	stats, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.PID()))
	if err != nil {
		return false
	}
	for _, path := range stats {
		text, err := os.ReadFile(path)
		if err != nil {
			return false
		}
		if _, rest, ok := strings.Cut(string(text), ") "); !ok || !strings.HasPrefix(rest, "T") {
			return false
		}
	}
	return true
}

// catalogFree says whether nobody holds the catalog's locks this very moment.
func (s *Site) catalogFree() bool {
	for _, lock := range []string{"-turnstile", "-writer"} {
		file := flock.New(filepath.Join(s.dir, "catalog.db"+lock), flock.SetFlag(os.O_RDWR))
		free, _ := file.TryLock() // false after an error
		if !free || file.Unlock() != nil {
			return false
		}
	}
	return true
}

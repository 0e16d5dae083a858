//go:build unix

package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/strandline/strandline/internal/base/private"
)

// lockFile takes the flock of name and leaves this process's id in it. The lock
// dies with the process, so nothing has to be cleaned up after a crash; the file
// stays, because removing it would let two processes lock two files.
func lockFile(name string) (io.Closer, error) {
	for {
		lock := private.LockFile(name)
		if err := take(lock, func() { time.Sleep(probePause) }); err != nil {
			return nil, err
		}
		// The directory may have been set aside, with the file, between open and flock: a
		// lock on a file that does not stand here any more keeps nobody out of here.
		here, err := isAt(lock, name)
		if err == nil && here {
			writePID(name)
			return lock, nil
		}
		if err = errors.Join(err, lock.Unlock()); err != nil {
			return nil, err
		}
	}
}

func isAt(lock *flock.Flock, name string) (bool, error) {
	mine, err := lock.Stat()
	if err != nil {
		return false, err
	}
	there, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && os.SameFile(mine, there), err
}

// probeTries and probePause outlast those who only look (Held): they share the lock for a
// moment.
const (
	probeTries = 100
	probePause = time.Millisecond
)

// take takes the lock for itself, or says at once that another has it for itself.
func take(lock *flock.Flock, pause func()) error {
	for range probeTries {
		locked, err := lock.TryLock()
		if err != nil {
			return fmt.Errorf("flock %s: %w", lock.Path(), err)
		}
		if locked {
			return nil
		}
		held, err := Held(lock.Path())
		if err != nil {
			return err
		}
		if held {
			break
		}
		pause()
	}
	return &LockedError{Path: lock.Path(), PID: readPID(lock.Path())}
}

// Held says whether a process has the lock of a directory's log, and so serves it or is about
// to. It dies with the process: a number in the file may be another's by now, or that of one
// which is dead and not yet buried. A start that meets the look waits for its end.
func Held(name string) (bool, error) {
	probe := flock.New(name, flock.SetFlag(os.O_RDONLY))
	shared, err := probe.TryRLock()
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("flock %s: %w", name, err)
	}
	return !shared, probe.Unlock()
}

// writePID ignores failures, such as a full disk, because the ID is only for messages.
func writePID(name string) {
	_ = os.WriteFile(name, []byte(strconv.Itoa(os.Getpid())+"\n"), private.FileMode)
}

// readPID is 0 if the holder has not written its id yet: the lock counts, the
// number only helps.
func readPID(name string) int {
	text, _ := os.ReadFile(name) // a failed read leaves the number unknown
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0
	}
	return pid
}

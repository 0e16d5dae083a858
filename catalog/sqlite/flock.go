package sqlite

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/gofrs/flock"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/private"
)

// lockWait is how long a verb waits for another process's commit. Commits take
// milliseconds; who holds the lock for longer is stopped, or stuck on its disk.
const lockWait = 10 * time.Second

// turnstile is the outer lock between processes. Who wants to write takes the
// turnstile file, waits with it for the writer file, and lets the turnstile go. The
// one that just wrote finds the turnstile taken and queues, so nobody starves. The
// kernel drops the locks of a process that dies.
type turnstile struct {
	gate, writer *flock.Flock
	wait         time.Duration
	attempt      *attempt // the last one; lock's caller only
}

// attempt is one wait for the lock. The kernel cannot be told to give up, so a wait
// that nobody wants any more goes on, and gives the lock back when it gets it.
type attempt struct {
	mu     sync.Mutex // wanted, over, err
	wanted bool
	over   bool
	err    error
	done   chan struct{}
}

func turnstileOf(path string) string { return path + "-turnstile" }

func openTurnstile(path string) (*turnstile, error) {
	// The file must exist before the database, which gets its mode.
	model, err := os.OpenFile(turnstileOf(path), os.O_RDWR|os.O_CREATE, private.FileMode)
	if err != nil {
		return nil, lockError(turnstileOf(path), err)
	}
	_ = model.Close() // nothing was written
	return &turnstile{gate: private.LockFile(turnstileOf(path)), writer: private.LockFile(path + "-writer"), wait: lockWait}, nil
}

// lock waits for its turn, but not for ever.
func (t *turnstile) lock() error {
	a := t.attempt
	if a == nil && t.tryAcquire() {
		return nil
	}
	if a == nil || !a.want() {
		a = &attempt{wanted: true, done: make(chan struct{})}
		t.attempt = a
		go a.run(t)
	}
	timer := time.NewTimer(t.wait)
	defer timer.Stop()
	select {
	case <-a.done:
	case <-timer.C:
	}
	if a.leave() {
		return fmt.Errorf("%w: another process holds the lock %s; see which with fuser, and try again", catalog.ErrUnavailable, t.writer.Path())
	}
	t.attempt = nil
	return a.err
}

// want takes over an attempt that is still waiting.
func (a *attempt) want() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.wanted = true
	return !a.over
}

// leave gives an attempt up, unless it is over.
func (a *attempt) leave() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.wanted = a.over
	return !a.over
}

func (a *attempt) run(t *turnstile) {
	err := t.acquire()
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil && !a.wanted {
		err = t.unlock()
	}
	a.over, a.err = true, err
	close(a.done)
}

// tryAcquire saves an uncontended commit the goroutine that waits.
func (t *turnstile) tryAcquire() bool {
	if atGate, _ := t.gate.TryLock(); !atGate { // acquire reports errors
		return false
	}
	locked, _ := t.writer.TryLock()
	return t.leaveGate() == nil && locked
}

func (t *turnstile) acquire() error {
	if err := t.gate.Lock(); err != nil {
		return lockError(t.gate.Path(), err)
	}
	err := lockError(t.writer.Path(), t.writer.Lock())
	return errors.Join(err, t.leaveGate())
}

// leaveGate also releases the writer file if it fails.
func (t *turnstile) leaveGate() error {
	if err := t.gate.Unlock(); err != nil {
		return errors.Join(lockError(t.gate.Path(), err), t.unlock())
	}
	return nil
}

func (t *turnstile) unlock() error { return lockError(t.writer.Path(), t.writer.Unlock()) }

func lockError(path string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: lock of %s: %w", catalog.ErrUnavailable, path, err)
}

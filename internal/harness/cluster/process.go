//go:build unix

package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
)

// patience limits every wait for a condition. It allows for an overloaded machine.
const patience = 2 * time.Minute

// Exit codes of the command.
const (
	exitOK          = 0
	exitFailed      = 1
	exitFenced      = 4
	exitUnavailable = 5
)

// Process is a running command.
type Process struct {
	*child.Process
	out *transcript
}

// transcript is what a process says on its standard output.
type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *transcript) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *transcript) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// URL is where it serves HTTP; empty before it said so.
func (p *Process) URL() string { return p.listening("http://") }

func (p *Process) listening(scheme string) string {
	for line := range strings.Lines(p.out.String()) {
		if at, ok := strings.CutPrefix(line, "listening on "); ok && strings.HasPrefix(at, scheme) && strings.HasSuffix(at, "\n") {
			return strings.TrimSpace(at)
		}
	}
	return ""
}

// Stop asks it to end and demands that it does, with 0.
func (p *Process) Stop() error {
	if !p.Ended() {
		if code, err := p.Process.Stop(); err != nil || code == 0 {
			return err
		}
	}
	return p.failure()
}

func (p *Process) failure() error { return &child.EndedError{Process: p.Process} }

// launch starts cmd, records its output, and writes its arguments and standard error to log.
func launch(name, log string, cmd *exec.Cmd) (p *Process, err error) {
	if err := os.WriteFile(log, fmt.Appendf(nil, "%q\n", cmd.Args), 0o644); err != nil {
		return nil, err
	}
	p = &Process{out: &transcript{}}
	cmd.Stdout = io.MultiWriter(p.out, cmp.Or(cmd.Stdout, io.Discard))
	p.Process, err = child.Launch(name, log, cmd)
	return p, err
}

// Serve starts a server and waits until it listens.
func Serve(ctx context.Context, name, log string, cmd *exec.Cmd) (*Process, error) {
	p, err := launch(name, log, cmd)
	if err != nil {
		return nil, err
	}
	err = child.Poll(ctx, patience, name+" listens", func() (bool, error) { return p.Ended() || p.URL() != "", nil })
	if err == nil && p.Ended() {
		err = p.failure()
	}
	if err != nil {
		return nil, errors.Join(err, p.Kill())
	}
	return p, nil
}

func (s *Site) newLog(name string) string {
	return s.Dir(fmt.Sprintf("logs/%05d-%s.log", s.started.Add(1), name))
}

// Start runs a server on this deployment until it is stopped or ctx ends.
func (s *Site) Start(ctx context.Context, name string, args ...string) (*Process, error) {
	return Serve(ctx, name, s.newLog(name), s.Command(ctx, "", args...))
}

// Run runs a command to completion. An exit code other than 0 is a *child.EndedError.
func (s *Site) Run(ctx context.Context, args ...string) (*Process, error) {
	s.logins.RLock()
	defer s.logins.RUnlock()
	p, err := launch(args[0], s.newLog(args[0]), s.Command(ctx, "", args...))
	if err != nil {
		return nil, err
	}
	if <-p.Gone; p.Code() != exitOK {
		return p, cmp.Or(ctx.Err(), p.failure())
	}
	return p, nil
}

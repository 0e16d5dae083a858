package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// signalError is the cancellation cause after the named signal.
type signalError string

func (e signalError) Error() string { return "stopped by " + string(e) }

func (signalError) Is(target error) bool { return target == context.Canceled }

// signalContext is cancelled by SIGINT or SIGTERM. A second signal ends the process at once.
func signalContext() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		defer signal.Stop(signals)
		select {
		case sig := <-signals:
			signal.Stop(signals)
			if self, err := os.FindProcess(os.Getpid()); err == nil && len(signals) > 0 {
				_ = self.Signal(<-signals) // it arrived before Stop; a process may always signal itself
			}
			name := "SIGTERM"
			if sig == os.Interrupt {
				name = "Ctrl-C (SIGINT)"
			}
			cancel(signalError(name))
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// surviveHangups keeps a server running when its terminal or the reader of its log goes away.
// Other commands must still end on SIGPIPE, as in "cat | head".
func surviveHangups() {
	// Unlike signal.Ignore, this is not inherited by child processes.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP, syscall.SIGPIPE)
}

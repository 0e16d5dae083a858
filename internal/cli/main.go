package cli

import "os"

// Main runs the process's command line and returns its exit code.
func Main() int {
	applyContainerLimit()
	ctx, stop := signalContext()
	defer stop()
	return run(ctx, os.Args[1:], streams{in: os.Stdin, out: os.Stdout, err: os.Stderr})
}

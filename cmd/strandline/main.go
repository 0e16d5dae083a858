package main

import (
	"os"
)

func main() {
	applyContainerLimit()
	ctx, stop := signalContext()
	defer stop()
	code := run(ctx, os.Args[1:], streams{in: os.Stdin, out: os.Stdout, err: os.Stderr})
	stop()
	os.Exit(code)
}

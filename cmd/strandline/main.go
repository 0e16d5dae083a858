// Some authorities issue certificates with negative serial numbers, and Kafka accepts them.
// Unlike a setting in go.mod, this also applies to a build from a workspace or another module.
//go:debug x509negativeserial=1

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

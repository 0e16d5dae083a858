// Some authorities issue certificates with negative serial numbers, and Kafka accepts them.
// Unlike a setting in go.mod, this also applies to a build from a workspace or another module.
//go:debug x509negativeserial=1

package main

import (
	"os"

	"github.com/strandline/strandline/internal/cli"
)

func main() {
	os.Exit(cli.Main())
}

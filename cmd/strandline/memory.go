package main

import (
	"math"
	"os"

	cgroup "github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/memlimit"
)

const (
	memoryLimitFlag = "memory-limit"
	minMemoryLimit  = 128 << 20
)

// applyContainerLimit does nothing if GOMEMLIMIT is set or no cgroup limit can be read.
func applyContainerLimit() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if limit, err := cgroup.FromCgroup(); err == nil && limit > 0 && limit < math.MaxInt64 {
		memlimit.Of(int64(limit)).Apply()
	}
}

// applyMemoryFlag must run before a server opens anything. An invalid value is reported later.
func applyMemoryFlag(flags *pflag.FlagSet) {
	if f := flags.Lookup(memoryLimitFlag); f != nil {
		if limit, ok := f.Value.(*sizeFlag); ok && *limit >= minMemoryLimit {
			memlimit.Of(int64(*limit)).Apply()
		}
	}
}

package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/harness/effort"
)

const (
	effortPackage = "github.com/strandline/strandline/internal/harness/effort"
	partFlag      = "-part="
)

// tiers says which tests of a run another tier runs, so that this one may skip them.
type tiers struct {
	long    testSet // may be skipped in a short run
	release testSet // may be left to the release check
}

func (g graph) tiers() tiers {
	var marks []symbol
	for _, function := range effort.Parts {
		marks = append(marks, symbol{pkg: effortPackage, name: function})
	}
	return tiers{long: g.testsReaching(short), release: g.testsReaching(marks...)}
}

// selector removes -long or -part=NAME from the arguments, and returns what the tests to run must reach.
// It returns no symbol if all tests are to run.
func selector(args []string) (targets []symbol, rest []string, err error) {
	for _, arg := range args {
		part, isPart := strings.CutPrefix(arg, partFlag)
		switch {
		case arg == "-long":
			targets = append(targets, short)
		case !isPart:
			rest = append(rest, arg)
		case effort.Parts[part] == "":
			return nil, nil, fmt.Errorf("%s: the parts are %s", arg, strings.Join(slices.Sorted(maps.Keys(effort.Parts)), ", "))
		default:
			targets = append(targets, symbol{pkg: effortPackage, name: effort.Parts[part]})
		}
	}
	if len(targets) > 0 && slices.Contains(rest, "-short") {
		return nil, nil, errors.New("-long and -part run tests in full; remove -short")
	}
	return targets, rest, nil
}

package reap

import "github.com/strandline/strandline/probe"

// action is what a reap-check does next.
type action int

const (
	doResolve action = iota
	doGC
	doConfirm
	doCondemn
	doBury
)

// planReap is the decision of the two-phase reap. It is pure.
// Only a confirmed marker's all-dead verdict deletes: the first
// all-dead look made it confirmed, a grace ago.
func planReap(v probe.Verdict, confirmed bool) action {
	switch {
	case v == probe.Gone:
		return doBury
	case v == probe.Reapable && confirmed:
		return doCondemn
	case v == probe.Reapable:
		return doConfirm
	case v == probe.GCWorthy:
		return doGC
	}
	return doResolve
}

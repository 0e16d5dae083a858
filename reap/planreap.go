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

// planReap is the decision of the two-phase reap. It is pure; reason is what a dry
// run prints. Only a confirmed marker's all-dead verdict deletes: the first
// all-dead look made it confirmed, a grace ago.
func planReap(v probe.Verdict, confirmed bool) (action, string) {
	switch {
	case v == probe.Gone:
		return doBury, "the object does not exist"
	case v == probe.Reapable && confirmed:
		return doCondemn, "it has had no live rows for a full grace period"
	case v == probe.Reapable:
		return doConfirm, "it has no live rows; its grace period starts now"
	case v == probe.GCWorthy:
		return doGC, "it has live rows, and enough dead ones for a rewrite"
	}
	return doResolve, "it has live rows"
}

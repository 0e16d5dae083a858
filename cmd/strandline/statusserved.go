package main

import (
	"cmp"
	"strings"

	"github.com/strandline/strandline/auditor"
)

// servedStatus is the response of GET /v1/status.
type servedStatus struct {
	*statusOut
	// Problems is the verdict of the status command, without querying other writers.
	Problems []problemOut `json:"problems"`
	// Audit and Activity are set if this process runs an auditor.
	Audit    *auditor.Summary `json:"auditor,omitempty"`
	Activity []activityOut    `json:"activity,omitempty"`
}

type problemOut struct {
	What string `json:"what"`
	Next string `json:"next"`
}

// served adds what only this process knows: its auditor's activity and its own readiness error. Both may be nil.
func (st *statusOut) served(activity *activityLog, notReady error) servedStatus {
	out := servedStatus{statusOut: st, Problems: []problemOut{}}
	add := func(what, next string) { out.Problems = append(out.Problems, problemOut{what, next}) }
	for _, p := range st.problems() {
		add(p.what, p.next)
	}
	if notReady != nil {
		add("This server is not ready: "+notReady.Error(), "Fix the cause, then run: strandline ready")
	}
	if st.RewritingHeld != "" {
		add("Compaction is paused: "+st.RewritingHeld, "Free disk space, then run: strandline status")
	}
	if len(st.Left) > 0 {
		add("This disk has unpublished rows of "+countOf(len(st.Left), "shard")+" that this writer does not serve.", "Follow the instructions in this writer's log.")
	}
	if activity != nil {
		if out.Audit, out.Activity = activity.sample(); len(out.Audit.Holds) > 0 {
			add("Deletion is paused: "+cmp.Or(out.Audit.Held, strings.Join(out.Audit.Holds, ", ")), "Check the auditor's log, then run: strandline doctor")
		}
	}
	return out
}

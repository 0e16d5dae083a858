package lostcommits

import (
	"strings"

	"github.com/strandline/strandline/catalog"
)

// Server identifies one run of a database server. Store all of it. Two values describe the same run
// if their sessions are equal, and either may be used.
type Server struct {
	Session catalog.Session `json:"session"`
	// Timeline is SYSTEM/TIMELINE/BACKUP: the system identifier, the timeline, and the last base
	// backup from which the server was started. A part that the database hides is empty or omitted.
	Timeline string `json:"timeline,omitempty"`

	// Sessions have no order, so these two show what preceded this one.

	// DeclaredIn is the session in which failovers had been declared lossless, if they had.
	DeclaredIn catalog.Session `json:"declared_in,omitempty"`
	// LossFoundIn is the session in which the latest loss had been found, if any.
	LossFoundIn catalog.Session `json:"loss_found_in,omitempty"`
}

// identity is a parsed Server.Timeline.
type identity struct{ system, timeline, backup string }

func (s Server) identity() identity {
	system, rest, ok := strings.Cut(s.Timeline, "/")
	if !ok {
		return identity{} // release 0.4.0 stored no system identifier
	}
	timeline, backup, _ := strings.Cut(rest, "/")
	return identity{system, timeline, backup}
}

// change is what happened between two runs.
type change int

const (
	failedOver change = iota // or the database does not reveal what happened
	restarted
	restored
)

func changeBetween(earlier, later Server) change {
	a, b := earlier.identity(), later.identity()
	if knownToMatch(earlier.Timeline, b.timeline) {
		return restarted // release 0.4.0 stored the bare timeline, and an upgrade must not fence its producers
	}
	if knownToDiffer(a.system, b.system) {
		return restored
	}
	if !knownToMatch(a.system, b.system) || !knownToMatch(a.timeline, b.timeline) {
		return failedOver
	}
	// A standby also starts from a base backup, but its promotion changes the timeline.
	if knownToDiffer(a.backup, b.backup) {
		return restored
	}
	return restarted
}

func knownToDiffer(a, b string) bool { return a != "" && b != "" && a != b }

func knownToMatch(a, b string) bool { return a != "" && a == b }

package health

import (
	"slices"

	"github.com/strandline/strandline/internal/base/latency"
)

// CommitsStalled reports whether the catalog's commits wait for a missing standby. Running processes
// then cannot record heartbeats, leases or uploads, so the age of those says nothing about them.
func (st *Status) CommitsStalled() bool { return st.Standby != nil && st.Standby.Missing }

// MayBeOwned reports whether a chain's writer has a lease, or has had no way to renew it.
func (st *Status) MayBeOwned(c *Chain) bool { return st.Time.Before(c.LeaseEnd) || st.CommitsStalled() }

// writesWait is CommitsStalled for any cause that this process has noticed.
func (st *Status) writesWait() bool { return st.CommitsStalled() || st.Outage != nil }

// adoptWritersStall covers a status whose database role cannot see the writers' sessions.
func (st *Status) adoptWritersStall() {
	if st.Standby != nil && st.Standby.Names != "" && st.lacks(latency.NoStandby) {
		st.Standby.Missing = true
	}
}

// dropStallEffects removes the findings that stalled commits also cause for healthy writers.
func (st *Status) dropStallEffects() {
	st.Untaken, st.NotReady, st.Stalls, st.Unregistered = nil, nil, nil, nil
	for i := range st.Members {
		if m := &st.Members[i]; m.State == memberSilent {
			m.State = memberUnknown
		}
	}
	// A volume that is not listed must be kept, so leaving one out is safe.
	st.Volumes = slices.DeleteFunc(st.Volumes, Volume.presumedLeft)
}

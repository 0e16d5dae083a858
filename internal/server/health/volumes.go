package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/server/volumes"
)

// safeListedFor is how long a volume that is safe to delete stays in the status.
const safeListedFor = 7 * 24 * time.Hour

// Volume is the data directory of a running or departed writer.
type Volume struct {
	// ID is the content of the directory's file volume-id.
	ID      string          `json:"id"`
	Address string          `json:"address"`
	Dir     string          `json:"dir"`
	Verdict volumes.Verdict `json:"verdict"`
	// SafeToDelete is true only for the verdict safe.
	SafeToDelete bool   `json:"safe_to_delete"`
	Reason       string `json:"reason,omitempty"`
	// Replaced means that a writer has since used another volume at this address.
	Replaced bool `json:"replaced,omitempty"`
	// Stopped is zero unless the writer recorded its stop.
	Stopped time.Time `json:"stopped,omitzero"`
	// WriterDead means that its writer ended without a clean stop, and none has started at its address since.
	WriterDead bool `json:"writer_dead,omitempty"`
}

// addVolumes judges records, listed newest first, and names the members' volumes.
func (st *Status) addVolumes(records []volumes.Record) {
	st.absent = map[string]string{}
	for i, r := range records {
		v := Volume{ID: r.ID, Address: r.Address, Dir: r.Dir}
		v.Replaced = slices.ContainsFunc(records[:i], func(newer volumes.Record) bool { return newer.Address == r.Address })
		for j := range st.Members {
			if m := &st.Members[j]; r.Run != "" && m.run == r.Run {
				m.Volume = r.ID
			}
		}
		if r.Verdict != "" {
			v.Stopped = r.Updated.UTC()
		}
		if r.Verdict == volumes.Safe && (v.Replaced || st.Time.Sub(r.Updated) > safeListedFor) {
			continue
		}
		v.Verdict, v.Reason = st.judgeVolume(r, v.Replaced)
		v.SafeToDelete, v.Replaced = v.Verdict == volumes.Safe, v.Replaced && v.Verdict != volumes.InUse
		v.WriterDead = r.Verdict == "" && v.Verdict != volumes.InUse && !v.Replaced && !st.recentlyActive(r)
		st.Volumes = append(st.Volumes, v)
		isMember := slices.ContainsFunc(st.Members, func(m Member) bool { return m.Address == r.Address })
		if v.WriterDead && r.Run != "" && !isMember {
			st.absent[r.Address] = r.Run
		}
	}
	slices.SortStableFunc(st.Volumes, func(a, b Volume) int { return cmp.Compare(a.Address, b.Address) })
}

// judgeVolume passes on a writer's own verdict, unless the catalog gives a reason to doubt it.
func (st *Status) judgeVolume(r volumes.Record, replaced bool) (volumes.Verdict, string) {
	leasedAfter := func(t time.Time) bool {
		return slices.ContainsFunc(st.Chains, func(c Chain) bool { return c.Address == r.Address && !c.Closed && c.LeaseEnd.After(t) })
	}
	var member Member
	if i := slices.IndexFunc(st.Members, func(m Member) bool { return m.Volume == r.ID }); i >= 0 {
		member = st.Members[i]
	}
	failedOver := slices.ContainsFunc(st.Stranded, func(f stranded.Failover) bool { return f.Address == r.Address })
	running := member.Volume != "" && member.State != memberSilent || r.Run == "" && !replaced && leasedAfter(st.Time)
	switch {
	case r.Verdict == "" && running:
		return volumes.InUse, ""
	case r.Verdict == "" && (failedOver || len(member.Local) > 0):
		return volumes.Keep, "It may hold the only copy of rows acknowledged with ack=local. Start a writer on it."
	case r.Verdict == "":
		return volumes.Unknown, "Its writer recorded no clean stop. To check it, start and stop a writer on it."
	case r.Verdict != volumes.Safe:
		return r.Verdict, r.Reason
	case failedOver:
		return volumes.Unknown, "Its writer stopped cleanly, but a failover from its address is neither salvaged nor dismissed."
	case leasedAfter(r.Updated) || slices.ContainsFunc(st.Members, func(m Member) bool { return m.Address == r.Address && m.Heartbeat.After(r.Updated) }):
		// An older release does not withdraw the verdict.
		return volumes.Unknown, "A writer has been active at its address since the volume was checked. To check it again, start and stop a writer on it."
	}
	return r.Verdict, r.Reason
}

// recentlyActive reports whether a volume's writer may only be starting, stopping or changing epochs.
func (st *Status) recentlyActive(r volumes.Record) bool {
	since := st.Time.Add(-assign.DeadAfter)
	if i := slices.IndexFunc(st.Members, func(m Member) bool { return m.Volume == r.ID }); i >= 0 {
		return st.Members[i].Heartbeat.After(since)
	}
	return r.Updated.After(since) || slices.ContainsFunc(st.Chains, func(c Chain) bool {
		return c.Address == r.Address && c.LeaseEnd.After(since) && (!c.Closed || st.openShards() == 0)
	})
}

// successorOf returns the volume that a running writer uses at m's address, if it is not m's own.
func (st *Status) successorOf(m Member) string {
	for _, other := range st.Members {
		if other.Address == m.Address && other.State != memberSilent && m.Volume != "" && other.Volume != m.Volume {
			return other.Volume
		}
	}
	return ""
}

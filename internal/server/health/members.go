package health

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

type memberState string

const (
	memberServing  memberState = "serving"
	memberStandby  memberState = "standby"
	memberDraining memberState = "draining"
	memberDegraded memberState = "degraded"
	memberSilent   memberState = "silent"
	memberUnknown  memberState = "unknown" // it may be running, but its heartbeats do not arrive
)

// Member is an automatic writer. An embedded one has no Address.
type Member struct {
	// ID differs between two processes at one address. Volume is the ID of its data directory, if known.
	ID     string `json:"id"`
	Volume string `json:"volume,omitempty"`

	Address   string          `json:"address"`
	State     memberState     `json:"state"`
	Heartbeat time.Time       `json:"heartbeat"`
	Shards    []segment.Shard `json:"shards"`
	// Local lists the shards that may hold unpublished local rows, and so fail over slowly.
	Local []segment.Shard `json:"local_shards"`
	// LeaseEnd is when the last of those shards can be taken over, unless the writer renews its lease.
	LeaseEnd time.Time `json:"local_lease_end,omitzero"`
	// Quarantined counts the rows on its disk that await salvage.
	Quarantined uint64 `json:"quarantined_rows,omitempty"`
	// Unreachable is why the writer at UnreachableFrom cannot reach it at Address.
	Unreachable     string `json:"unreachable,omitempty"`
	UnreachableFrom string `json:"unreachable_from,omitempty"`
	// Probation means that it has failed repeatedly, and gets only shards that no other writer can take.
	Probation bool `json:"probation,omitempty"`
	// Slow means that it is much slower than the others, and hands over every shard that another writer can take.
	Slow bool `json:"slow,omitempty"`

	run     string
	latency latency.Report
	cutOff  bool // it is running, and nothing explains its missing heartbeats
}

func (st *Status) readWriters(ctx context.Context, cat catalog.Catalog, tops []catalog.Topology) error {
	if len(tops) == 0 {
		return nil
	}
	view, err := assign.Read(ctx, cat, node.Newest(tops).Epoch)
	if err != nil {
		return err
	}
	st.Members = membersOf(view)
	st.noteUnclaimedShards(view)
	return nil
}

// noteUnclaimedShards finds the shards that are leased, but not to an automatic writer.
func (st *Status) noteUnclaimedShards(view *assign.View) {
	for i := range view.Shards {
		s := &view.Shards[i]
		if leased := view.Now.Before(s.Row.LeaseEnd); !leased || s.Member() != "" {
			continue
		}
		if assign.IsTaker(s.Row.Owner) {
			st.takenShards = append(st.takenShards, s.Row.Shard)
		} else {
			st.staticShards = append(st.staticShards, s.Row.Shard)
		}
	}
}

func membersOf(view *assign.View) (out []Member) {
	for _, m := range view.Members {
		o := Member{Address: m.Address, State: memberServing, Heartbeat: view.Now.Add(-m.Age), Shards: []segment.Shard{}, Local: []segment.Shard{}}
		o.latency, o.Slow = m.Latency, m.Lagging
		o.ID, o.run, o.Quarantined, o.Probation = m.ID, m.Run, m.Quarantined, view.OnProbation(m.Address)
		if m.Age <= 2*assign.Heartbeat+m.Slack { // otherwise it has probably stopped
			o.UnreachableFrom, o.Unreachable = view.Unreachable(m.ID)
		}
		for i := range view.Shards {
			if s := &view.Shards[i]; s.Member() == m.ID {
				if o.Shards = append(o.Shards, s.Row.Shard); !s.Published() {
					o.Local = append(o.Local, s.Row.Shard)
					if s.Row.LeaseEnd.After(o.LeaseEnd) {
						o.LeaseEnd = s.Row.LeaseEnd.UTC()
					}
				}
			}
		}
		identifiable := m.Address != "" || len(o.Shards) == 0 // all embedded writers have the empty address
		restarted := identifiable && slices.ContainsFunc(view.Members, func(x assign.Member) bool { return x.Address == m.Address && x.Age < m.Age })
		switch silent := restarted && o.Unreachable == "" || m.Overdue(); {
		case silent && len(o.Shards) == 0:
			continue
		case silent:
			o.State = memberSilent
		case m.Quick && m.Age >= assign.DownAfter+m.Slack && len(o.Shards) == 0: // its shards can move before it is overdue
			o.State = memberSilent
		case m.Draining:
			o.State = memberDraining
		case m.Unfit || len(m.Failed) > 0:
			o.State = memberDegraded
		case len(o.Shards) == 0:
			o.State = memberStandby
		}
		out = append(out, o)
	}
	return out
}

func (st *Status) memberProblems() (out []Problem) {
	if len(st.takenShards) > 0 {
		out = append(out, Problem{
			fmt.Sprintf("A forced delete holds %s, so appends there wait or are rejected.", ShardList(st.takenShards)),
			"An automatic writer, if there is one, takes over within 15 s after the delete ends or is interrupted. Restart a static or embedded writer then.",
		})
	}
	for _, m := range st.Members {
		if m.Quarantined > 0 {
			out = append(out, Problem{
				fmt.Sprintf("The writer %s holds %s, missing from the log.", m.place(), printable.Count(m.Quarantined, "quarantined row")),
				"Unless clients have resent them as new appends, run with that writer's --dir: strandline salvage --all --dry-run",
			})
		}
		if m.Unreachable != "" {
			out = append(out, Problem{
				fmt.Sprintf("The writer with --advertise %s cannot be reached from %s, so it gets no shards: %s", m.Address, m.UnreachableFrom, m.Unreachable),
				"Correct its --advertise, or the DNS or network between the writers. A new name can take 30 s to resolve.",
			})
		}
		if m.Slow && m.State != memberSilent {
			out = append(out, m.slowProblem())
		}
		switch m.State {
		case memberSilent:
			if len(m.Shards) == 0 {
				continue
			}
			next := "Restart it. Otherwise another automatic writer, if there is one, takes over within 15 s."
			if len(m.Local) > 0 {
				next = fmt.Sprintf("Restart it on the same disk. It may hold unpublished rows of %s, so %s.", ShardList(m.Local), takeoverText(m.LeaseEnd, st.Time))
			}
			if successor := st.successorOf(m); successor != "" {
				next = fmt.Sprintf("Its address now belongs to a writer on another volume, %s. Another automatic writer takes over within 15 s.", successor)
				if len(m.Local) > 0 {
					next = fmt.Sprintf("Its address now belongs to a writer on another volume, %s. If volume %s still exists, start a writer on it. It may hold unpublished rows of %s, so %s.",
						successor, m.Volume, ShardList(m.Local), takeoverText(m.LeaseEnd, st.Time))
				}
			}
			silence := st.Time.Sub(m.Heartbeat).Round(time.Second)
			out = append(out, Problem{fmt.Sprintf("The writer of %s %s has sent no heartbeat for %v.", ShardList(m.Shards), m.place(), silence), next})
		case memberUnknown:
			if m.cutOff {
				out = append(out, Problem{
					fmt.Sprintf("The writer at %s is running, but has sent no heartbeat for %v.", m.Address, st.Time.Sub(m.Heartbeat).Round(time.Second)),
					checkHeartbeats,
				})
			}
		case memberDegraded:
			if st.slowAt(theBucket, m.Address) {
				continue // dependencyProblems names the cause
			}
			out = append(out, Problem{fmt.Sprintf("The writer %s cannot take shards.", m.place()), "Check its log, its free disk space and its access to the bucket."})
		}
	}
	return out
}

func (m Member) place() string {
	if m.Address == "" {
		return "embedded in a program"
	}
	return "at " + m.Address
}

func (m Member) slowProblem() Problem {
	progress := "has no shards"
	if len(m.Shards) > 0 {
		progress = "is handing over " + ShardList(m.Shards)
	}
	return Problem{
		fmt.Sprintf("The writer at %s %s, because the database or the bucket was much slower for it than for the others.", m.Address, progress),
		"Check the load and the network there. Leave it running; it gets shards again once it has kept up for 15 s, or up to 10 minutes after relapses.",
	}
}

func (st *Status) allWritersAutomatic() bool { return len(st.Members) > 0 && len(st.staticShards) == 0 }

// stoppedAt reports whether an address belongs only to automatic writers that send no heartbeats.
func (st *Status) stoppedAt(address string) (stopped bool) {
	for _, m := range st.Members {
		if m.Address == address {
			if stopped = m.State == memberSilent; !stopped {
				break
			}
		}
	}
	return stopped
}

func takeoverText(leaseEnd, now time.Time) string {
	if !now.Before(leaseEnd) {
		return "failover waited for its lease, which has ended; another automatic writer, if there is one, takes over shortly"
	}
	return fmt.Sprintf("failover waits until its lease ends at %s, in %v", leaseEnd.Format(time.RFC3339), leaseEnd.Sub(now).Round(time.Second))
}

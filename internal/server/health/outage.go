package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/standby"
	"github.com/strandline/strandline/localtier"
)

// WritersInOutage is for a process that knows no writer's state.
const WritersInOutage = "Running writers keep accepting appends until their leases end, if the deployment has format level 0.8.0; to see how long, run: strandline status --server URL"

// OutageCause is why the database is unavailable.
type OutageCause string

// The causes.
const (
	CauseUnreachable OutageCause = "unreachable"
	CauseNoResponse  OutageCause = "no-response"
	CauseConnections OutageCause = "connections"
	CauseStandby     OutageCause = "standby"
)

// limitNotReady covers the writer's own faults, such as a full disk or isolation.
const limitNotReady localtier.OutageLimit = "not-ready"

// Outage is one writer's view of an unavailable database. See localtier.Outage for the fields.
type Outage struct {
	Since           time.Time             `json:"since"`
	Cause           OutageCause           `json:"cause"`
	AppendsContinue bool                  `json:"appends_continue"`
	AppendsUntil    time.Time             `json:"appends_until,omitzero"`
	Limit           localtier.OutageLimit `json:"limit,omitempty"`
	StoredSlots     int                   `json:"stored_slots"`
	Problem

	latestError string // can name the database's host and user, so /readyz omits it
}

// OutageOf describes a writer's outage, if it has one. notReady is its readiness error, or nil.
func OutageOf(o *localtier.Outage, lacks latency.Shortage, notReady error) *Outage {
	if o == nil {
		return nil
	}
	out := &Outage{
		Since: o.Since.UTC(), Cause: causeOf(o.Err, lacks), StoredSlots: o.StoredSlots,
		AppendsContinue: o.AppendsContinue, AppendsUntil: o.Until.UTC(), Limit: o.Limit,
	}
	if notReady != nil && o.AppendsContinue {
		out.AppendsContinue, out.AppendsUntil, out.Limit = false, time.Time{}, limitNotReady
	}
	out.describe()
	_, isNetwork := errors.AsType[*net.OpError](o.Err)
	if out.Cause == CauseUnreachable && !isNetwork { // such as a refused login, whose error has its own advice
		out.latestError, _, _ = strings.Cut(o.Err.Error(), "\n")
	}
	return out
}

func causeOf(err error, lacks latency.Shortage) OutageCause {
	switch {
	case lacks == latency.NoStandby:
		return CauseStandby
	case lacks == latency.NoConnections:
		return CauseConnections
	case err == nil || errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, syscall.ECONNREFUSED):
		return CauseNoResponse
	}
	return CauseUnreachable
}

// describe sets What and Next.
func (o *Outage) describe() {
	state, fix := "has been unreachable", "start the database or fail it over, or repair the network to it"
	switch o.Cause {
	case CauseNoResponse:
		state, fix = "has not responded", "check the database's host and the network to it, or fail it over"
	case CauseConnections:
		state, fix = "has had no free connection slots", "raise max_connections, or close other clients' connections"
	case CauseStandby:
		state, fix = "has been waiting for a synchronous standby", standby.Advice
	case CauseUnreachable:
	}
	o.What = fmt.Sprintf("The database %s for %v. %s", state, time.Since(o.Since).Round(time.Second), o.appendsText())
	if o.StoredSlots > 0 {
		o.What += " The bucket holds " + printable.Count(o.StoredSlots, "slot") + " that the catalog does not have yet."
	}
	o.What += " Reads, consumers, transactions and deletes wait."
	o.Next = "Fix this first: " + fix + ". Leave the writers running. " +
		"None can start or take over until the database returns, so appends to the shards of a stopped writer fail."
}

func (o *Outage) appendsText() string {
	if o.AppendsContinue {
		left := max(time.Until(o.AppendsUntil), time.Second).Round(time.Second)
		if o.Limit == localtier.LimitUnpublished {
			return fmt.Sprintf("This writer keeps accepting appends for about %v, until a shard reaches its limit of unpublished bytes.", left)
		}
		if o.Limit == localtier.LimitLease {
			return fmt.Sprintf("This writer keeps accepting appends for another %v, until a lease ends.", left)
		}
		return "This writer keeps accepting appends."
	}
	switch o.Limit {
	case localtier.LimitLease:
		return "This writer rejects appends, because a lease has ended."
	case localtier.LimitUnpublished:
		return "This writer rejects appends to a shard that has reached its limit of unpublished bytes."
	case localtier.LimitFormatLevel:
		return "Appends other than ack=local wait, because the deployment needs format level 0.8.0; run strandline upgrade once the database is back."
	case localtier.LimitUploads:
		return "Appends wait, because this writer's uploads fail too, or another writer is taking its shards."
	}
	return "This writer is not ready for appends."
}

// Explains reports whether a readiness error reports only the outage. o may be nil.
func (o *Outage) Explains(notReady error) bool {
	if o == nil || o.Limit == limitNotReady {
		return false
	}
	return errors.Is(notReady, localtier.ErrLeaseLost) || errors.Is(notReady, catalog.ErrUnavailable)
}

// outageProblems replaces the symptoms of an unavailable database with one problem.
func (st *Status) outageProblems() []Problem {
	if st.Outage != nil {
		p := st.Outage.Problem
		if st.Outage.latestError != "" {
			p.Next += " The latest error: " + st.Outage.latestError
		}
		return []Problem{p}
	}
	if !st.databaseSilent() {
		return nil
	}
	what := "The database is slow or unreachable, so this status is incomplete."
	return []Problem{{what, "Check that it is running and reachable. " + WritersInOutage}}
}

// databaseSilent reports whether a separate database has not responded, and nothing shows why.
func (st *Status) databaseSilent() bool {
	explained := st.CommitsStalled() || st.databaseFull() || st.lacks(latency.NoConnections)
	return st.separate && st.Incomplete != nil && !st.Incomplete.CatalogResponds && !explained
}

// inOutage reports whether outageProblems describes the database.
func (st *Status) inOutage() bool { return st.Outage != nil || st.databaseSilent() }

// storedSlots counts the slots that the writers have acknowledged from the bucket, and have yet to register.
func (st *Status) storedSlots() (n int) {
	for _, s := range st.WriterViews() {
		n += s.StoredSlots
	}
	return n
}

// dropCatchUp removes the unregistered slots whose writer has responded, and is registering them or has done so.
func (st *Status) dropCatchUp() {
	for _, slot := range st.registering {
		working := func(s Shard) bool {
			return s.Shard == slot.Shard && s.State == localtier.StateServing && s.Stalled == ""
		}
		if slices.ContainsFunc(st.Shards, working) {
			st.Unregistered = slices.DeleteFunc(st.Unregistered, func(key string) bool { return key == slot.Key })
		}
	}
}

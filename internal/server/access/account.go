package access

import (
	"sync/atomic"
	"time"
)

// Resource is something that a server can deny a caller, or make it wait for.
type Resource int

// The resources. The first two are a token's Quota, and the others are divided among callers.
const (
	AppendRate Resource = iota
	MaxReads
	Requests
	Reads
	Follows
	Memory
	Mirror

	resources = iota
)

// String returns the name in metrics and in the status.
func (r Resource) String() string {
	return [resources]string{"append-rate", "max-reads", "requests", "reads", "follows", "memory", "mirror"}[r]
}

// Account is what one token or user is using of one server. It is safe for concurrent use. A nil
// *Account represents all callers without a name: it has no quota, and counts nothing.
type Account struct {
	name     string
	counters *counters   // shared with others, if the server has too many callers
	seen     atomic.Bool // since the last sweep; see Accounts.sweep

	appendRate, maxReads atomic.Int64
	// paidAt is when the bytes appended so far are paid for at appendRate, on the clock of now.
	paidAt                atomic.Int64
	reads, forwardedReads atomic.Int64
	shardReads            atomic.Int64 // see AdmitShardRead

	born      time.Time
	limitedAt [resources]atomic.Int64 // on the clock of now, or 0
}

type counters struct {
	requests, appended, read atomic.Int64
	refusals                 [resources]atomic.Int64
}

// now is a monotonic clock that is never 0, and at which a new account has its full allowance.
func (a *Account) now() int64 { return int64(time.Since(a.born) + appendBurst) }

// Name returns the name of the token or the Kafka principal, or "".
func (a *Account) Name() string {
	if a == nil {
		return ""
	}
	return a.name
}

// CountRequest counts a request that a client sent to this server.
func (a *Account) CountRequest() {
	if a != nil {
		a.counters.requests.Add(1)
	}
}

// CountAppended counts the bytes of rows that this server stored.
func (a *Account) CountAppended(bytes int64) {
	if a != nil {
		a.counters.appended.Add(bytes)
	}
}

// CountRead counts bytes that this server sent to a client that reads rows.
func (a *Account) CountRead(bytes int64) {
	if a != nil {
		a.counters.read.Add(bytes)
	}
}

// CountRefusal counts a request that was refused or throttled, and calls NoteLimited.
func (a *Account) CountRefusal(r Resource) {
	if a != nil {
		a.counters.refusals[r].Add(1)
		a.NoteLimited(r)
	}
}

// NoteLimited makes the status name the caller for LimitedWindow.
func (a *Account) NoteLimited(r Resource) {
	if a != nil {
		a.limitedAt[r].Store(a.now())
	}
}

// LimitedWindow is how long a caller counts as limited after the last time.
const LimitedWindow = time.Minute

func (a *Account) limitedBy() (out []string) {
	for r := range Resource(resources) {
		if at := a.limitedAt[r].Load(); at != 0 && a.now()-at < int64(LimitedWindow) {
			out = append(out, r.String())
		}
	}
	return out
}

package postgres

import (
	"errors"
	"sync/atomic"
	"time"
)

// patience is how long a transaction may wait for its client before it counts as abandoned. A live process
// that was mistaken for dead asks for more. It does so in two steps, because a single freeze or a restart
// of the server looks the same, and must not delay the takeover if the process dies soon afterwards.
type patience int

const (
	patienceNormal patience = iota
	patienceSlow
	patienceExempt
)

const (
	// slowFactor multiplies the limits of endSessions for a transaction that begins with markSlow.
	slowFactor = 3
	// slowMemory is how long a process keeps a raised patience.
	slowMemory = time.Minute

	// Both marks also extend the transaction's idleTimeout.
	markSlow   = "SELECT pg_try_advisory_xact_lock_shared(1398035020, 2), set_config('idle_in_transaction_session_timeout', '8s', true)"
	markExempt = "SELECT pg_try_advisory_xact_lock_shared(1398035020, 1), set_config('idle_in_transaction_session_timeout', '30s', true)"
)

// patienceMarks has the first statement of a transaction, if it needs one.
var patienceMarks = [...]string{patienceSlow: markSlow, patienceExempt: markExempt}

// endedSessions remembers when this process was last mistaken for dead, with normal and with raised patience.
type endedSessions struct{ normal, raised atomic.Pointer[time.Time] }

func (e *endedSessions) patience() patience {
	switch {
	case recent(e.raised.Load(), slowMemory):
		return patienceExempt
	case recent(e.normal.Load(), slowMemory):
		return patienceSlow
	}
	return patienceNormal
}

// note follows a transaction that has lost its connection.
func (e *endedSessions) note(had patience, took time.Duration, err error) {
	limit, at := abandonedAfter, &e.normal
	if had != patienceNormal {
		limit, at = slowFactor*abandonedAfter, &e.raised
	}
	if took >= limit && endedByServer(err) {
		at.Store(new(time.Now()))
	}
}

// endedByServer is false if this process closed the connection, for example while it waited for the standby.
func endedByServer(err error) bool {
	if code := codeOf(err); code != "" {
		return code == codeAdminEnd || code == codeIdleInTx
	}
	return brokenWire(err) && !errors.Is(err, errSilent)
}
